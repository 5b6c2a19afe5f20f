package script

import (
	"math"
	"time"

	"github.com/tinylib/msgp/msgp"

	"github.com/semserver/semserver/semaphore"
)

// encoder appends MessagePack values. Redis decodes a whole batch of them in one call of C code.
type encoder []byte

func (e encoder) int(n int64) encoder        { return msgp.AppendInt64(e, n) }
func (e encoder) uint(n uint64) encoder      { return e.int(int64(min(n, math.MaxInt64))) }
func (e encoder) bool(b bool) encoder        { return msgp.AppendBool(e, b) }
func (e encoder) string(s string) encoder    { return msgp.AppendString(e, s) }
func (e encoder) bytes(b []byte) encoder     { return msgp.AppendStringFromBytes(e, b) }
func (e encoder) mapHeader(n uint32) encoder { return msgp.AppendMapHeader(e, n) }

// unused appends n placeholders.
func (e encoder) unused(n int) encoder {
	for range n {
		e = e.bool(false)
	}
	return e
}

// duration appends milliseconds, rounded up, or infinity for Persist.
func (e encoder) duration(d time.Duration) encoder {
	if d == semaphore.Persist {
		return msgp.AppendFloat64(e, math.Inf(1))
	}
	return e.int((d + time.Millisecond - 1).Milliseconds())
}

func (e encoder) settings(s semaphore.Settings) encoder {
	durations := []semaphore.OptionalDuration{s.Lease, s.MaxLease, s.MaxHold, s.Quarantine, s.Idle}
	e = msgp.AppendArrayHeader(e, uint32(len(durations)+1))
	for _, setting := range durations {
		if setting.Set {
			e = e.duration(setting.Value)
		} else {
			e = e.bool(false)
		}
	}
	if s.MaxWaiters.Set {
		return e.int(s.MaxWaiters.Value)
	}
	return e.bool(false)
}

// decoder reads MessagePack values. After the first error it returns zero values.
type decoder struct {
	rest []byte
	err  error
}

func read[T any](d *decoder, parse func([]byte) (T, []byte, error)) (value T) {
	if d.err == nil {
		value, d.rest, d.err = parse(d.rest)
	}
	return value
}

func (d *decoder) int() int64          { return read(d, msgp.ReadInt64Bytes) }
func (d *decoder) bool() bool          { return read(d, msgp.ReadBoolBytes) }
func (d *decoder) string() string      { return read(d, msgp.ReadStringBytes) }
func (d *decoder) arrayHeader() uint32 { return read(d, msgp.ReadArrayHeaderBytes) }

// duration reads milliseconds, where -1 is Persist. Raw clients can write any score, so it accepts fractions and
// caps the result.
func (d *decoder) duration() time.Duration {
	var ms float64
	if t := msgp.NextType(d.rest); t == msgp.Float32Type || t == msgp.Float64Type {
		ms = read(d, msgp.ReadFloat64Bytes)
	} else {
		ms = float64(d.int())
	}
	if ms < 0 {
		return semaphore.Persist
	}
	return time.Duration(min(ms, float64(math.MaxInt64/time.Millisecond))) * time.Millisecond
}

// optional reads a duration that is absent unless it is positive.
func (d *decoder) optional() semaphore.OptionalDuration {
	if value := d.duration(); value > 0 {
		return semaphore.Some(value)
	}
	return semaphore.OptionalDuration{}
}

// optionalInt reads a number that is absent unless it is positive.
func (d *decoder) optionalInt() semaphore.OptionalInt {
	n := d.int()
	return semaphore.OptionalInt{Set: n > 0, Value: n}
}

func (d *decoder) settings() semaphore.Settings {
	return semaphore.Settings{
		Lease: d.optional(), MaxLease: d.optional(), MaxHold: d.optional(), Quarantine: d.optional(), Idle: d.optional(),
		MaxWaiters: d.optionalInt(),
	}
}
