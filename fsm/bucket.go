package fsm

import (
	"math"
	"math/big"
	"math/bits"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// A bucket is a token bucket in the form of the generic cell rate algorithm (GCRA). Instead of a level that changes all
// the time, it stores when it will be full. Taking tokens moves that time on by as long as they need to refill.
//
// Timers are late, and a bucket with a burst of 1 would lose that delay at every grant. So a grant may start early by a
// small slack. To pay for that, the amount refills over the period plus the slack. No period then has more than
// amount + burst - 1 grants.
//
// Durations in this file are in nanoseconds, because a token of a large budget refills in less than a microsecond.

const (
	maxSlack = int64(10 * time.Millisecond)
	// maxRefill keeps times within 64 bits. A bucket holds at most the tokens of this time, whatever its BURST. With a
	// debt, it lacks at most twice as many.
	maxRefill     = int64(semaphore.MaxDuration)
	nanosPerMicro = int64(time.Microsecond)
)

func (b *bucket) on() bool { return b.limit.Set }

func (b *bucket) slack() int64 { return min(maxSlack, int64(b.limit.Period)/100) }

// refillPeriod is the time in which the bucket gains its amount.
func (b *bucket) refillPeriod() int64 { return int64(b.limit.Period) + b.slack() }

// burst returns the number of tokens in the full bucket.
func (b *bucket) burst() int64 {
	return min(b.limit.Burst, mulDivUp(maxRefill, b.limit.Amount, b.refillPeriod()))
}

// refillTime returns the time in which the bucket gains that many tokens, rounded up.
func (b *bucket) refillTime(tokens int64) int64 {
	return min(mulDivUp(tokens, b.refillPeriod(), b.limit.Amount), maxRefill)
}

// price returns the refill time of a cost, or 0 if the bucket is off. A cost above the amount counts as the amount.
func (b *bucket) price(cost int64) int64 {
	if !b.on() {
		return 0
	}
	return b.refillTime(min(cost, b.limit.Amount))
}

// readyAt returns the time from which the bucket has the one token that a grant needs.
func (b *bucket) readyAt() Time {
	if !b.on() {
		return 0
	}
	return timeOfNanos(b.full - b.refillTime(b.burst()-1) - b.slack())
}

// fullAt returns the time from which the bucket is full.
func (b *bucket) fullAt() Time { return timeOfNanos(b.full) }

// take removes tokens. If there are too few, it leaves a debt.
func (b *bucket) take(now Time, cost int64) { b.settle(now, 0, cost) }

// settle replaces a cost that was taken by the real one. A refund stops at a full bucket.
func (b *bucket) settle(now Time, taken, cost int64) {
	if !b.on() {
		return
	}
	b.setRefill(now, b.untilFull(now)+b.price(cost)-b.price(taken))
}

func (b *bucket) untilFull(now Time) int64 { return max(0, b.full-nanosOf(now)) }

// setRefill makes the bucket full after the given time.
func (b *bucket) setRefill(now Time, refill int64) {
	b.full = addSaturating(nanosOf(now), min(max(0, refill), 2*maxRefill))
}

// level returns the number of whole tokens. It is negative in debt, and 0 if the bucket is off.
func (b *bucket) level(now Time) int64 {
	if !b.on() {
		return 0
	}
	// Each price was rounded up. Ignore what the clock cannot resolve, or the level would be one too low after a take.
	refill := max(0, b.untilFull(now)-(nanosPerMicro-1))
	return b.burst() - mulDivUp(refill, b.limit.Amount, b.refillPeriod())
}

// configure applies a setting of a request. A new bucket starts full. An existing one keeps its level, up to the new
// burst. A larger burst adds the difference, and a debt is cut so that the next grant is at most one period away.
// An allowance, whose burst is its whole amount, also loses the difference to a smaller burst.
func (b *bucket) configure(now Time, limit semaphore.OptionalRate) {
	if limit.Amount == 0 {
		*b = bucket{}
		return
	}
	if !b.on() {
		*b = bucket{limit: limit}
		return
	}
	if limit == b.limit {
		return
	}

	// Fractions of a token count too. Otherwise frequent changes would stop a slow bucket from ever refilling.
	missing := new(big.Rat).Quo(big.NewRat(b.untilFull(now), 1), b.exactTokenTime())
	oldBurst := b.burst()

	// What was spent of an allowance stays spent. Otherwise an increase and its rollback would refill it.
	isAllowance := b.limit.Burst == b.limit.Amount && limit.Burst == limit.Amount

	b.limit = limit
	if b.burst() < oldBurst && !isAllowance {
		missing.Sub(missing, big.NewRat(oldBurst-b.burst(), 1))
	}
	refill := clampToInt64(new(big.Rat).Mul(missing, b.exactTokenTime()))

	// A debt that a large amount would have paid in seconds could take a small one days.
	b.setRefill(now, min(refill, b.refillTime(b.burst()-1)+b.refillPeriod()))
}

// exactTokenTime is refillTime(1) without rounding.
func (b *bucket) exactTokenTime() *big.Rat { return big.NewRat(b.refillPeriod(), b.limit.Amount) }

// clampToInt64 drops the fraction of x, and saturates.
func clampToInt64(x *big.Rat) int64 {
	whole := new(big.Int).Quo(x.Num(), x.Denom())
	if whole.IsInt64() {
		return whole.Int64()
	}
	return int64(whole.Sign()) * math.MaxInt64
}

// mulDivUp returns a * b / c, rounded up and saturating. No argument may be negative.
func mulDivUp(a, b, c int64) int64 {
	high, low := bits.Mul64(uint64(a), uint64(b))
	if high >= uint64(c) {
		return math.MaxInt64
	}
	quotient, remainder := bits.Div64(high, low, uint64(c))
	if quotient >= math.MaxInt64 {
		return math.MaxInt64
	}
	if remainder > 0 {
		quotient++
	}
	return int64(quotient)
}

// addSaturating returns a + b, or the nearest value that an int64 can have.
func addSaturating(a, b int64) int64 {
	if b > 0 && a > math.MaxInt64-b {
		return math.MaxInt64
	}
	if b < 0 && a < math.MinInt64-b {
		return math.MinInt64
	}
	return a + b
}

func nanosOf(t Time) int64 { return int64(duration(int64(t))) }

// timeOfNanos rounds up to a reading of the clock.
func timeOfNanos(nanos int64) Time { return Time(micros(time.Duration(max(0, nanos)))) }
