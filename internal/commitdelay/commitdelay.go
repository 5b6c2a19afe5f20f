// Package commitdelay decides how long a batch waits for more requests, like PostgreSQL's commit_delay. A batch is a log
// entry in cluster mode, and a call of one semaphore's worker in Redis mode.
//
// The package has no clock and no timer. Its callers pass the time of a monotonic clock.
package commitdelay

import "time"

const (
	// Max is the longest delay.
	Max = 2 * time.Millisecond
	// maxDelayInCommits limits a delay to a multiple of the usual duration of a commit.
	maxDelayInCommits = 2
	// maxUndelayed is the maximum number of batches that are sent immediately before a delay is tried again.
	maxUndelayed = 128
	// backoffDecay multiplies the backoff after a useful delay. A useless one doubles it, so it takes about five useful
	// delays to make up for one useless delay.
	backoffDecay = 7.0 / 8
)

// Delay is the commit delay of one sequence of batches. The zero value is ready to use. It is not safe for concurrent use.
//
// Clients that were answered together send their next requests together. If the next batch left at once, it would
// carry only the requests that arrived during the previous one. From then on, two groups of clients would take turns,
// and need twice as many batches for the same requests. So the next batch waits for most of the clients that were
// just answered.
//
// Requests that arrive independently of each other gain nothing from a delay. At first they look like clients that
// come back, because they fill the batch too. But each delay makes the batch larger, so the next delay expects more
// requests, and soon one times out. A delay that times out counts as useless, and the next batch is not delayed. After
// further useless delays, the next 2, 4, 8 and so on are not.
//
// The delay counts senders, not requests. A sender is a client's call or, on a cluster's leader, a follower's batch.
// Each has gathered its own requests before it gets here: a follower with its own commit delay, and a connection from its
// pipeline.
type Delay struct {
	expected int           // how many senders the next batch waits for; 0 if there is no delay
	until    time.Duration // when the delay ends in any case
	skip     int           // how many of the next batches are not delayed
	backoff  float64       // the value of skip after the next useless delay; less than 1 counts as 1

	sentAt     time.Duration // when the last batch was sent
	commitTime time.Duration // the moving average of the time from Sent to Answered
}

// Answered starts a delay for the senders that were just answered, and those that are already queued.
func (d *Delay) Answered(senders, queued int, now time.Duration) {
	sample := min(now-d.sentAt, Max) // so that one stall does not distort the average
	d.commitTime += (sample - d.commitTime) / 8

	if d.skip > 0 {
		d.skip--
		return
	}

	expected := (senders + queued) * 7 / 8 // do not wait for the slowest
	if expected <= max(1, queued) {
		return // no request would wait, so this must not count as a useful delay
	}
	d.expected = expected
	d.until = now + min(maxDelayInCommits*d.commitTime, Max)
}

// Remaining returns how long the next batch should still wait.
func (d *Delay) Remaining(queued int, now time.Duration) time.Duration {
	if queued >= d.expected {
		return 0
	}
	return max(0, d.until-now)
}

// Sent records that the requests of the queued senders were sent as a batch.
func (d *Delay) Sent(queued int, now time.Duration) {
	d.sentAt = now
	if d.expected == 0 {
		return // the batch was not delayed
	}

	// A delay that an urgent or a full batch has cut short counts neither way.
	switch {
	case now >= d.until: // useless, even if the requests have come since: timers fire up to a millisecond late
		d.backoff = max(1, d.backoff)
		d.skip = int(d.backoff)
		d.backoff = min(2*d.backoff, maxUndelayed)
	case queued >= d.expected:
		d.backoff *= backoffDecay
	}
	d.expected = 0
}
