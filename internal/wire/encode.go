package wire

import (
	"reflect"
	"strings"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// None is the value of a number that is absent: a setting that is off, or a lease that never expires.
const None = -1

// LeaseMillis converts a lease to milliseconds, or to None if it never expires. It rounds down, so that clients do not
// overestimate the lease. But it returns at least 1, because 0 means expired.
func LeaseMillis(lease time.Duration) int64 {
	if lease == semaphore.Persist {
		return None
	}
	return max(1, lease.Milliseconds())
}

// DelayMillis converts a delay to milliseconds. It rounds up, so that clients never retry too early.
func DelayMillis(delay time.Duration) int64 { return (delay + time.Millisecond - 1).Milliseconds() }

// Field is one field of a reply.
type Field struct {
	Name  string
	Value any
}

// Fields returns the fields of one of this package's structs, for encoders other than encoding/json. Like
// encoding/json, it keeps the order of the fields, flattens embedded structs and honors omitempty.
func Fields(reply any) []Field {
	return appendFields(nil, reflect.ValueOf(reply))
}

func appendFields(fields []Field, reply reflect.Value) []Field {
	for field, value := range reply.Fields() {
		if field.Anonymous {
			fields = appendFields(fields, value)
			continue
		}

		name, omitEmpty := strings.CutSuffix(field.Tag.Get("json"), ",omitempty")
		if omitEmpty && value.IsZero() {
			continue
		}
		fields = append(fields, Field{Name: name, Value: value.Interface()})
	}
	return fields
}
