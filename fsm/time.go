package fsm

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// Time is a moment on the cluster's own clock, in microseconds. It is not time.Time: nobody should
// pass time.Now by habit. The clock stands still while there is no leader and never goes back.
type Time int64

// never is later than every moment: the end of a lease that does not end.
const never Time = math.MaxInt64

// add returns the moment d microseconds later, or never where that cannot be counted.
func (t Time) add(d int64) Time {
	if d > 0 && int64(t) > math.MaxInt64-d {
		return never
	}
	return t + Time(d)
}

// micros converts to microseconds, rounded up: a lease never ends early.
func micros(d time.Duration) int64 {
	whole := int64(d / time.Microsecond)
	if d%time.Microsecond > 0 {
		whole++
	}
	return whole
}

// duration converts microseconds to a time.Duration, or the longest one where they do not fit.
func duration(us int64) time.Duration {
	if us > math.MaxInt64/int64(time.Microsecond) {
		return math.MaxInt64
	}
	return time.Duration(us) * time.Microsecond
}

// sub returns the microseconds from earlier to t.
func (t Time) sub(earlier Time) int64 { return int64(t) - int64(earlier) }

// millis writes microseconds as milliseconds, with a fraction only where there is one.
func millis(us int64) string {
	if us%1000 == 0 {
		return fmt.Sprint(us / 1000)
	}
	return strings.TrimRight(fmt.Sprintf("%d.%03d", us/1000, us%1000), "0")
}
