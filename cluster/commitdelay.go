package cluster

import "time"

const (
	// maxCommitDelay is the maximum time that a batch waits for more requests.
	maxCommitDelay = 2 * time.Millisecond
	// maxUndelayed is the maximum number of entries that are sent immediately before a delay is tried again.
	maxUndelayed = 128
)

// commitDelay decides how long a batch waits for more requests, like PostgreSQL's commit_delay.
//
// Clients that were answered together send their next requests together. If the next batch left at once, it would
// carry only the requests that arrived during the previous one. From then on, two groups of clients would take turns,
// and need twice as many entries for the same requests. So the next batch waits for most of the clients that were
// just answered. With 16 clients, this lowers the median latency from 4.1 to 2.5 ms.
//
// If the clients do not send again in time, the delay backs off: it skips the next batch, and after further failures
// the next 2, 4, 8 and so on.
//
// The delay counts connections, not requests. The server reads nothing from a connection that has a call queued or
// that blocks in a wait queue, so there is no point in waiting for more requests from such a connection. A single
// connection is never delayed, however many threads share it.
type commitDelay struct {
	expected int           // how many connections the next batch waits for; 0 if there is no delay
	until    time.Duration // when the delay ends in any case
	skip     int           // how many of the next batches are not delayed
	backoff  int           // the value of skip after the next useless delay; 0 counts as 1
}

// answered starts a delay for the connections that can now send again, and those that already have a call queued.
func (d *commitDelay) answered(senders, queued int, now time.Duration) {
	if d.skip > 0 {
		d.skip--
		return
	}
	d.expected = (senders + queued) * 7 / 8 // do not wait for the slowest
	d.until = now + maxCommitDelay
}

// remaining returns how long the next batch should still wait.
func (d *commitDelay) remaining(queued int, now time.Duration) time.Duration {
	if queued >= d.expected {
		return 0
	}
	return max(0, d.until-now)
}

// sent records that the calls of the queued connections were sent as a batch.
func (d *commitDelay) sent(queued int, now time.Duration) {
	if d.expected == 0 {
		return // the batch was not delayed
	}

	if queued >= d.expected { // the clients came
		d.backoff = 1
	} else if now >= d.until { // the delay was useless, and not just cut short by an urgent or a full batch
		d.skip = max(1, d.backoff)
		d.backoff = min(2*d.skip, maxUndelayed)
	}
	d.expected = 0
}
