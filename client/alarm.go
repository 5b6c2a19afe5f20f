package client

import (
	"sync"
	"time"

	"github.com/semserver/semserver/internal/heap"
)

// alarmClock calls functions at given times, which are values of Client.now. It is safe for concurrent use.
//
// Go's timers stop while the machine is suspended, so a long timer could fire after a lease has expired. The only remedy
// is to read the client's clock often. One timer does that for all permits, so an idle permit costs no processor time.
type alarmClock struct {
	now func() time.Duration

	mu       sync.Mutex
	alarms   heap.Heap[*alarm]
	closed   bool
	timer    *time.Timer   // calls check; nil before the first alarm
	checkAt  time.Time     // when timer fires, on Go's clock; zero if it is not running, and then there are no alarms
	interval time.Duration // the smallest tolerance since check last found no alarms
}

// alarm is a pending call. It belongs to an alarmClock, whose lock guards it.
type alarm struct {
	at    time.Duration
	ring  func()
	index int32 // in alarmClock.alarms
}

func (a *alarm) Before(other *alarm) bool { return a.at < other.at }
func (a *alarm) HeapIndex() *int32        { return &a.index }

func newAlarmClock(now func() time.Duration) *alarmClock {
	return &alarmClock{now: now, interval: Forever}
}

// set calls ring on a new goroutine at the given time. After a suspend, the call is late by at most tolerance. The clock
// never waits for ring, not even in close.
func (c *alarmClock) set(at, tolerance time.Duration, ring func()) *alarm {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := &alarm{at: at, ring: ring}
	if c.closed {
		go ring()
		return a
	}

	c.alarms.Push(a)
	c.interval = min(c.interval, tolerance)
	c.schedule(c.now())
	return a
}

// cancel reports whether it has prevented the alarm's call. It leaves the timer running, because the next permit usually
// needs it again.
func (c *alarmClock) cancel(a *alarm) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.alarms.Remove(a)
}

// close makes all alarms ring at once, including those that are set later.
func (c *alarmClock) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	if c.timer != nil {
		c.timer.Stop()
	}
	c.ringUntil(Forever)
}

// check rings the alarms that are due.
func (c *alarmClock) check() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.now()
	c.ringUntil(now)

	c.checkAt = time.Time{}
	if len(c.alarms) == 0 {
		c.interval = Forever
		return
	}
	c.schedule(now)
}

// ringUntil rings the alarms that are due at t. The caller holds c.mu.
func (c *alarmClock) ringUntil(t time.Duration) {
	for len(c.alarms) > 0 && c.alarms[0].at <= t {
		go c.alarms.Pop().ring()
	}
}

// schedule sets the timer, unless it already fires soon enough. The caller holds c.mu, and there is an alarm.
func (c *alarmClock) schedule(now time.Duration) {
	delay := min(c.alarms[0].at-now, c.interval)
	at := time.Now().Add(delay)
	if !c.checkAt.IsZero() && !at.Before(c.checkAt) {
		return
	}

	c.checkAt = at
	if c.timer == nil {
		c.timer = time.AfterFunc(delay, c.check)
		return
	}
	c.timer.Reset(delay)
}
