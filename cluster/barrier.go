package cluster

import (
	"time"

	"github.com/semserver/semserver/semaphore"
)

const (
	// maxSilence is the longest time between two results on a healthy node with waiters, because the leader ticks for them.
	maxSilence = 2 * activeTickInterval
	// minConfirmedLease exempts PERSIST, and leases that a Resume could use up, such as LEASE 1 for a rate.
	minConfirmedLease = 200 * time.Millisecond
)

// barrier finds the grants that may have expired while this node was cut off or frozen. A result does not show its age.
// So after a silence, the node sends a Noop, and confirms each grant that comes before it in the log.
//
// Say that request 7 waits, and the node hears nothing for a minute. At the next result, it sends the Noop as request 8.
// If the grant for 7 comes before 8, it may be a minute old, and a Resume asks what is left of it. After 8, it is new.
type barrier struct {
	// number is the first sequence number after the last silence, or 0 if there was none.
	// Invariant: the entry with that request, and so every later one, was proposed after the silence.
	number    uint64
	forwarded uint64           // the first sequence number of the last batch that the leader has answered directly
	lastHeard time.Duration    // when the last result arrived
	commits   [2]time.Duration // how long the last two batches took
}

// committed records how long a batch has waited for its replies.
func (b *barrier) committed(took time.Duration) { b.commits = [2]time.Duration{b.commits[1], took} }

// silenceLimit returns how long the node may go without a result. It allows for a disk that is always slow, where
// confirming would only use up more of each lease. One slow batch is no proof of that, and must not hide the next fault.
func (b *barrier) silenceLimit() time.Duration { return maxSilence + min(b.commits[0], b.commits[1]) }

// mustConfirm reports whether a reply is a new grant from before the barrier. reached places the reply in the log: it is
// the sequence number of a request of this process in the same entry, or in an earlier one.
func (b *barrier) mustConfirm(reply semaphore.Reply, reached uint64) bool {
	g, granted := reply.Value.(*semaphore.Grant)
	return granted && reached < b.number && g.Revocable() && g.Lease >= minConfirmedLease
}
