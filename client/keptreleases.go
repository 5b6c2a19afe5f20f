package client

import (
	"slices"
	"sync"
	"time"
)

// The bounds of the pause after a batch in which no release was answered.
const (
	minKeptPause = time.Second
	maxKeptPause = time.Minute
)

// keptReleases holds the releases that no server has answered in time, and sends them when one is ready. Otherwise their
// permits would stay held for the rest of their leases, which stand still while a cluster is down. It is safe for
// concurrent use, and has no goroutine, so Client.Close does not wait for it.
//
// It sends one window of releases at a time, so that a renewal never queues behind more.
type keptReleases struct {
	mu     sync.Mutex
	conn   *connection    // nil while there is none
	queue  []*keptRelease // in the order of the next attempts
	batch  []*keptRelease // sent on conn. Invariant: it is empty if due is 0.
	due    int            // commands of the batch without a reply
	paused bool

	// backoff is the pause after the next batch that loses its connection. It grows, because the batch may be the cause: a
	// ready server can stay silent about one semaphore, as when no master serves its hash slot.
	backoff time.Duration
}

// keptRelease is a SEM.RELEASE, and the SEM.CANCEL before it if there is one. They are repeated together.
type keptRelease struct {
	commands [][]any
	answers  int // replies to the latest attempt, other than temporary errors
}

// add keeps the commands of one release. They must not apply to any later work, however late they arrive.
func (k *keptReleases) add(commands ...[]any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.queue = append(k.queue, &keptRelease{commands: commands})
	k.sendBatch()
}

// setConnection starts to use a new connection, or notes with nil that the previous one has failed.
func (k *keptReleases) setConnection(conn *connection) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.conn = conn
	if k.due > 0 {
		k.endBatch()
	}
	k.sendBatch()
}

// sendBatch sends the next batch, if it can. The caller holds k.mu.
func (k *keptReleases) sendBatch() {
	if k.conn == nil || k.due > 0 || k.paused {
		return
	}

	size := min(len(k.queue), window)
	k.batch = k.queue[:size]
	k.queue = k.queue[size:]
	for _, r := range k.batch {
		r.answers = 0
		for _, args := range r.commands {
			k.due++
			k.conn.send(&call{args: args, class: immediate, onReply: func(reply any) { k.onReply(r, reply) }})
		}
	}
}

func (k *keptReleases) onReply(r *keptRelease, reply any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err, _ := reply.(error); !isTemporary(err) {
		r.answers++
	}
	k.due--
	if k.due == 0 {
		k.endBatch()
		k.sendBatch()
	}
}

// endBatch puts the unanswered releases last, because the error may concern only their semaphores. The caller
// holds k.mu.
func (k *keptReleases) endBatch() {
	unanswered := slices.DeleteFunc(k.batch, func(r *keptRelease) bool { return r.answers == len(r.commands) })

	var pause time.Duration
	switch {
	case len(unanswered) < len(k.batch):
		k.backoff = 0
	case k.due == 0:
		pause = minKeptPause
	default:
		pause = k.backoff
		k.backoff = min(max(4*k.backoff, minKeptPause), maxKeptPause)
	}
	if pause > 0 {
		k.paused = true
		time.AfterFunc(pause, k.endPause)
	}

	k.queue = append(k.queue, unanswered...)
	k.batch = nil
	k.due = 0
}

func (k *keptReleases) endPause() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.paused = false
	k.sendBatch()
}
