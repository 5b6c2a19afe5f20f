//go:build unix

package run

import (
	"cmp"
	"slices"
	"time"
)

const (
	// The leftovers are active if together they use activeCPU or activeBytes within idleTimeout. An idle server stays
	// below both, and so does a shell loop that wakes up once a second.
	activeCPU   = 100 * time.Millisecond
	activeBytes = 100_000
	idleTimeout = 10 * time.Second

	// writerTimeout replaces idleTimeout while the input of a leftover has ended. That is usually the writer in
	// "tee >(upload)", which may wait long for its server. But it can also be a tunnel that was started in
	// "... | while read", and that must not keep the permit for ever.
	writerTimeout = 15 * time.Minute

	// sampleInterval is the time between two looks at the leftovers, each of which reads the whole process table.
	sampleInterval = 500 * time.Millisecond
)

// usage is what processes have consumed since their start.
type usage struct {
	cpu   time.Duration
	bytes int64 // read and written
}

// differsFrom reports whether the change between two totals shows activity. A total falls when a process exits. That
// counts too, because the drop can hide what the others have used.
func (u usage) differsFrom(earlier usage) bool {
	bytes := u.bytes - earlier.bytes
	return (u.cpu-earlier.cpu).Abs() >= activeCPU || max(bytes, -bytes) >= activeBytes
}

// leftover is a process that still runs after the command has succeeded.
type leftover struct {
	process
	bytes      int64 // see bytesMoved
	inputEnded bool
}

// findLeftovers returns the processes that may be finishing the job's work, ordered by PID.
func (s *scope) findLeftovers() []leftover {
	var found []leftover
	for _, p := range s.survivors() {
		found = append(found, leftover{process: p, bytes: bytesMoved(p.pid), inputEnded: inputEnded(p.pid)})
	}
	slices.SortFunc(found, func(a, b leftover) int { return cmp.Compare(a.pid, b.pid) })
	return found
}

// workWatch decides how long to wait for the leftovers of a command that has succeeded. It waits for workers, whose
// result would be lost, but not for idle helpers, such as a tunnel, which never exit.
type workWatch struct {
	sampledAt time.Time // zero before the first sample
	activeAt  time.Time // the time of the first sample, or of the latest that has shown activity
	total     usage     // of all leftovers, at totalAt
	totalAt   time.Time // activeAt, or a later sample, so that the ticks of a helper do not add up to activity
	awaitedAt time.Time // the time of the first sample, or of the latest that has given a reason to wait

	worker process // the latest leftover that was seen to work; its PID is 0 if there was none
}

// started reports whether there has been a sample.
func (w *workWatch) started() bool { return !w.sampledAt.IsZero() }

// over reports whether the wait has ended. One sample is not enough for that, because it can fall between two steps of
// a script.
func (w *workWatch) over() bool { return w.sampledAt.Sub(w.awaitedAt) >= detachTimeout }

// add records a sample.
func (w *workWatch) add(now time.Time, leftovers []leftover) {
	var total usage
	for _, p := range leftovers {
		total.cpu += p.cpu
		total.bytes += p.bytes
	}

	if !w.started() {
		w.activeAt = now
		w.awaitedAt = now
		w.total = total
		w.totalAt = now
	}
	w.sampledAt = now
	if len(leftovers) == 0 {
		return
	}

	if total.differsFrom(w.total) {
		w.activeAt = now
		w.worker = slices.MaxFunc(leftovers, func(a, b leftover) int { return cmp.Compare(a.cpu, b.cpu) }).process
	}
	if w.activeAt.Equal(now) || now.Sub(w.totalAt) >= idleTimeout {
		w.total = total
		w.totalAt = now
	}

	idle := now.Sub(w.activeAt)
	if idle < idleTimeout {
		w.awaitedAt = now
	}

	for _, p := range leftovers {
		isWriter := p.inputEnded && idle < writerTimeout
		if isWriter || p.isTimeout() {
			w.awaitedAt = now
			w.worker = p.process
			return
		}
	}
}
