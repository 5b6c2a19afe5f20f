package script

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/semserver/semserver/semaphore"
)

// fields describes a MessagePack map, which Lua sees as a table. For appendMap the values are what to write, and for
// decoder.readMap they say where to store what is read.
type fields []struct {
	name  string
	value any
}

// lookup returns the value for a name, or nil.
func (f fields) lookup(name []byte) any {
	for _, field := range f {
		if field.name == string(name) {
			return field.value
		}
	}
	return nil
}

// settingFields ties the names in Sem.SETTINGS of sem.lua to their fields. It serves both directions.
func settingFields(s *semaphore.Settings) fields {
	return fields{
		{"lease_ms", &s.Lease},
		{"max_lease_ms", &s.MaxLease},
		{"max_hold_ms", &s.MaxHold},
		{"quarantine_ms", &s.Quarantine},
		{"idle_ms", &s.Idle},
		{"max_waiters", &s.MaxWaiters},
		{"rate", ratePart{&s.Rate, &s.Rate.Amount}},
		{"rate_period_ms", ratePart{&s.Rate, &s.Rate.Period}},
		{"rate_burst", ratePart{&s.Rate, &s.Rate.Burst}},
		{"budget", ratePart{&s.Budget, &s.Budget.Amount}},
		{"budget_period_ms", ratePart{&s.Budget, &s.Budget.Period}},
		{"budget_burst", ratePart{&s.Budget, &s.Budget.Burst}},
	}
}

// ratePart is one of the three numbers of a rate or budget. The library keeps each in a field of its own.
type ratePart struct {
	rate   *semaphore.OptionalRate
	number any // points into rate
}

// packed is a MessagePack value that Lua sees as a string, or as nil if it is empty.
type packed []byte

// Bytes that start a MessagePack value.
const (
	map16      = 0xde // a map whose size follows in two bytes
	emptyArray = 0x90
)

// appendMap appends a map. It leaves out false and unset values, which Lua then sees as nil.
func appendMap(b []byte, entries fields) []byte {
	b = append(b, map16, 0, 0)
	sizeOffset := len(b) - 2

	size := uint16(0)
	for _, entry := range entries {
		if isOmitted(entry.value) {
			continue
		}
		b = msgp.AppendString(b, entry.name)
		b = appendValue(b, entry.value)
		size++
	}
	binary.BigEndian.PutUint16(b[sizeOffset:], size)
	return b
}

func isOmitted(value any) bool {
	switch v := value.(type) {
	case bool:
		return !v
	case *semaphore.OptionalDuration:
		return !v.Set
	case *semaphore.OptionalInt:
		return !v.Set
	case ratePart:
		return !v.rate.Set
	case *packed:
		return len(*v) == 0
	default:
		return false
	}
}

func appendValue(b []byte, value any) []byte {
	switch v := value.(type) {
	case bool:
		return msgp.AppendBool(b, v)
	case string:
		return msgp.AppendString(b, v)
	case *packed:
		return msgp.AppendStringFromBytes(b, *v)
	case int:
		return msgp.AppendInt(b, v)
	case int64:
		return msgp.AppendInt64(b, v)
	case uint64:
		return msgp.AppendUint64(b, min(v, math.MaxInt64)) // Redis reads it as signed
	case time.Duration:
		return appendDuration(b, v)
	case *semaphore.OptionalDuration:
		return appendDuration(b, v.Value)
	case *semaphore.OptionalInt:
		return msgp.AppendInt64(b, v.Value)
	case ratePart:
		return appendValue(b, v.number)
	case *int64:
		return msgp.AppendInt64(b, *v)
	case *time.Duration:
		return appendDuration(b, *v)
	case semaphore.Settings:
		return appendMap(b, settingFields(&v))
	default:
		panic("script: cannot encode a value of this type")
	}
}

// appendDuration appends milliseconds, rounded up, or infinity for Persist.
func appendDuration(b []byte, d time.Duration) []byte {
	if d == semaphore.Persist {
		return msgp.AppendFloat64(b, math.Inf(1))
	}
	return msgp.AppendInt64(b, (d + time.Millisecond - 1).Milliseconds())
}

// decoder reads MessagePack values. After the first error it returns zero values.
type decoder struct {
	rest []byte
	err  error
}

func read[T any](d *decoder, parse func([]byte) (T, []byte, error)) T {
	var value T
	if d.err == nil {
		value, d.rest, d.err = parse(d.rest)
	}
	return value
}

func (d *decoder) int() int64     { return read(d, msgp.ReadInt64Bytes) }
func (d *decoder) bool() bool     { return read(d, msgp.ReadBoolBytes) }
func (d *decoder) string() string { return read(d, msgp.ReadStringBytes) }

// name reads a string without copying it.
func (d *decoder) name() []byte { return read(d, msgp.ReadStringZC) }

func (d *decoder) arrayHeader() uint32 { return read(d, msgp.ReadArrayHeaderBytes) }

func (d *decoder) skip() {
	if d.err == nil {
		d.rest, d.err = msgp.Skip(d.rest)
	}
}

// fail records an error, unless there is an earlier one.
func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

// number reads a Lua number, which is encoded as an integer if it has no fraction.
func (d *decoder) number() float64 {
	switch msgp.NextType(d.rest) {
	case msgp.Float32Type, msgp.Float64Type:
		return read(d, msgp.ReadFloat64Bytes)
	default:
		return float64(d.int())
	}
}

// duration reads milliseconds, where -1 is Persist. Raw clients can write any score, so it accepts fractions and
// caps the result.
func (d *decoder) duration() time.Duration {
	ms := d.number()
	if ms < 0 {
		return semaphore.Persist
	}
	const maxMillis = float64(math.MaxInt64 / time.Millisecond)
	return time.Duration(min(ms, maxMillis)) * time.Millisecond
}

// age reads milliseconds, where a negative number is semaphore.UnknownAge.
func (d *decoder) age() time.Duration {
	age := d.duration()
	if age < 0 {
		return semaphore.UnknownAge
	}
	return age
}

// readMap reads a map whose keys are among the given ones, in any order. Each value of targets is a pointer, or a
// function that reads the value.
func (d *decoder) readMap(targets fields) {
	// Lua cannot tell an empty map from an empty list, and sends the latter.
	if d.err == nil && len(d.rest) > 0 && d.rest[0] == emptyArray {
		d.skip()
		return
	}

	size := read(d, msgp.ReadMapHeaderBytes)
	for ; size > 0 && d.err == nil; size-- {
		name := d.name()
		target := targets.lookup(name)
		if target == nil {
			d.fail(fmt.Errorf("unknown field %q", name))
			return
		}
		d.readValue(target)
	}
}

// readValue reads one value into target. An optional target stays unset unless the value is positive.
func (d *decoder) readValue(target any) {
	switch t := target.(type) {
	case *bool:
		*t = d.bool()
	case *string:
		*t = d.string()
	case *int64:
		*t = d.int()
	case *uint64:
		*t = uint64(d.int())
	case *time.Duration:
		*t = d.duration()
	case *semaphore.OptionalDuration:
		if value := d.duration(); value > 0 {
			*t = semaphore.Some(value)
		}
	case *semaphore.OptionalInt:
		if value := d.int(); value > 0 {
			*t = semaphore.SomeInt(value)
		}
	case ratePart:
		d.readValue(t.number)
		t.rate.Set = t.rate.Amount > 0
	case func():
		t()
	default:
		panic("script: cannot decode into a value of this type")
	}
}

// readList reads an array with a function that reads one element.
func readList[T any](d *decoder, readElement func() T) []T {
	var list []T
	for range d.arrayHeader() {
		list = append(list, readElement())
	}
	return list
}
