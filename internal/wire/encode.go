package wire

import (
	"reflect"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// None is the value of a number that is absent: a setting that is off, or a lease that never expires.
const None = -1

// LeaseMillis rounds a lease down, so that clients never overestimate it. The minimum is 1, because 0 means expired.
func LeaseMillis(lease time.Duration) int64 {
	if lease == semaphore.Persist {
		return None
	}
	return max(1, lease.Milliseconds())
}

// DelayMillis rounds a delay up, so that clients never retry too early.
func DelayMillis(delay time.Duration) int64 { return (delay + time.Millisecond - 1).Milliseconds() }

// Field is one field of a reply.
type Field struct {
	Name  string
	Value any
}

// Fields returns the fields of one of this package's structs, for encoders other than encoding/json. Like that
// package, it keeps their order and flattens embedded structs.
func Fields(reply any) []Field {
	return appendFields(nil, reflect.ValueOf(reply))
}

func appendFields(fields []Field, reply reflect.Value) []Field {
	for field, value := range reply.Fields() {
		if field.Anonymous {
			fields = appendFields(fields, value)
			continue
		}
		fields = append(fields, Field{Name: field.Tag.Get("json"), Value: value.Interface()})
	}
	return fields
}
