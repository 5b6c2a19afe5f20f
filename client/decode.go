package client

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// tuple lists the destinations for the elements of an array reply. Extra elements are ignored.
type tuple []any

// decode stores a reply in dest, which is a pointer or a tuple, like Scan in database/sql.
func decode(reply, dest any) error {
	if !assign(reply, dest) {
		return fmt.Errorf("unexpected reply from the server: %.200q", fmt.Sprint(reply))
	}
	return nil
}

func assign(reply, dest any) (ok bool) {
	if status, ok := reply.(resp.Simple); ok {
		reply = string(status)
	}
	n, isInt := reply.(int64)
	array, isArray := reply.([]any)
	switch d := dest.(type) {
	case *any:
		*d, ok = reply, true
	case *string:
		*d, ok = reply.(string)
	case *int64:
		*d, ok = n, isInt
	case *bool:
		*d, ok = n == 1, isInt
	case *time.Duration:
		*d, ok = time.Duration(n)*time.Millisecond, isInt
		if n < 0 {
			*d = Forever
		}
	case tuple:
		ok = len(array) >= len(d)
		for i := 0; ok && i < len(d); i++ {
			ok = assign(array[i], d[i])
		}
	case *Fields:
		*d, ok = make(Fields, len(array)/2), isArray && len(array)%2 == 0
		for i := 0; ok && i < len(*d); i++ {
			ok = assign(array[2*i], &(*d)[i].Name) && assign(array[2*i+1], &(*d)[i].Value)
		}
	case *Slots:
		ok = assign(reply, tuple{&d.First, &d.Last})
	case *Usage:
		ok = assign(reply, tuple{&d.Capacity, &d.InUse, &d.Available})
	case *HolderInfo: // older servers send no group
		ok = assign(append(array, ""), tuple{&d.Holder, &d.Token, &d.Slot, &d.Permits, &d.Remaining, &d.Held, &d.Client, &d.Group})
	case *WaiterInfo:
		ok = assign(append(array, ""), tuple{&d.Holder, &d.Permits, &d.Waited, &d.Remaining, &d.Client, &d.Group})
	case *GroupInfo:
		ok = assign(reply, tuple{&d.Group, &d.InUse, &d.Waiters, &d.Limit, &d.Weight})
	case interface{ assign([]any) bool }:
		ok = isArray && d.assign(array)
	}
	return ok
}

// list is the destination for an array whose elements all have the same type.
type list[T any] []T

func (l *list[T]) assign(array []any) bool {
	*l = make(list[T], len(array))
	for i, element := range array {
		if !assign(element, &(*l)[i]) {
			return false
		}
	}
	return true
}
