package fsm

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Time is a point on the cluster clock, in microseconds. That clock is monotonic and unrelated to the wall
// clock. It does not advance while the whole cluster is down.
type Time int64

// never is later than any reading of the clock.
const never Time = math.MaxInt64

const microsPerMilli = 1000

// add returns t plus d microseconds, or never on overflow.
func (t Time) add(d int64) Time {
	if d > 0 && int64(t) > math.MaxInt64-d {
		return never
	}
	return t + Time(d)
}

// sub returns the microseconds from earlier to t.
func (t Time) sub(earlier Time) int64 { return int64(t) - int64(earlier) }

// micros converts d to microseconds. It rounds up, so that a lease never expires early.
func micros(d time.Duration) int64 {
	whole := int64(d / time.Microsecond)
	if d%time.Microsecond > 0 {
		whole++
	}
	return whole
}

// duration converts microseconds to a Duration, saturating on overflow.
func duration(us int64) time.Duration {
	if us > math.MaxInt64/int64(time.Microsecond) {
		return math.MaxInt64
	}
	return time.Duration(us) * time.Microsecond
}

// millis formats microseconds as milliseconds, without trailing zeros.
func millis(us int64) string {
	if us%microsPerMilli == 0 {
		return fmt.Sprint(us / microsPerMilli)
	}
	return strings.TrimRight(fmt.Sprintf("%d.%03d", us/microsPerMilli, us%microsPerMilli), "0")
}
