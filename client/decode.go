package client

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// tuple lists the destinations for the elements of an array reply. Extra elements are ignored.
type tuple []any

// pollResult is one row of the reply to SEM.POLL.
type pollResult struct {
	tag   string
	reply any // as if SEM.ACQUIRE had returned it
}

// decode stores a reply in dest, which is a pointer or a tuple, like Scan in database/sql.
// If the reply is an error, decode returns it.
func decode(reply, dest any) error {
	if err, ok := reply.(*Error); ok {
		return err
	}
	if !assign(reply, dest) {
		return unexpectedReply(reply)
	}
	return nil
}

func unexpectedReply(reply any) error {
	return fmt.Errorf("unexpected reply from the server: %.200q", fmt.Sprint(reply))
}

// fromMillis converts a duration of the protocol, in which -1 means "never".
func fromMillis(ms int64) time.Duration {
	if ms < 0 {
		return Forever
	}
	return time.Duration(ms) * time.Millisecond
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
		*d, ok = fromMillis(n), isInt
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
	case *Info:
		var fields Fields
		ok = assign(reply, &fields)
		*d = newInfo(fields)
	case *pollResult:
		ok = assign(reply, tuple{&d.tag, &d.reply})
		if text, failed := d.reply.(string); failed {
			d.reply = parseError(text)
		}
	case *Slots:
		ok = assign(reply, tuple{&d.First, &d.Last})
	case *Usage:
		ok = assign(reply, tuple{&d.Capacity, &d.InUse, &d.Available})
	case *HolderInfo:
		ok = assign(reply, tuple{&d.Holder, &d.Token, &d.Slot, &d.Permits, &d.Remaining, &d.Held, &d.Label, &d.Group})
	case *WaiterInfo:
		ok = assign(reply, tuple{&d.Holder, &d.Permits, &d.Waited, &d.Remaining, &d.Label, &d.Group})
	case *GroupInfo:
		ok = assign(reply, tuple{&d.Group, &d.InUse, &d.Waiters, &d.Limit, &d.Weight})
	case interface{ assign([]any) bool }:
		ok = isArray && d.assign(array)
	}
	return ok
}

// arrayOf is the destination for an array whose elements all have the same type.
type arrayOf[T any] []T

func (l *arrayOf[T]) assign(array []any) bool {
	*l = make(arrayOf[T], len(array))
	for i, element := range array {
		if !assign(element, &(*l)[i]) {
			return false
		}
	}
	return true
}
