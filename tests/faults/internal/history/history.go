package history

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// Fault is an injected failure.
type Fault struct {
	From, To    time.Duration
	Description string
	Down        []int // nodes that could not reply during the fault
}

// Election records when the leader of a term was first observed.
type Election struct {
	Seen time.Duration
	Node int
	Term int64
}

// Log is a complete history. Each slice is sorted by start time.
type Log struct {
	Ops       []Op
	Faults    []Fault
	Elections []Election
}

// Recorder collects a history. It is safe for concurrent use.
type Recorder struct {
	start time.Time

	mu    sync.Mutex
	log   Log
	terms map[int64]bool
}

// NewRecorder starts a recording.
func NewRecorder() *Recorder {
	return &Recorder{start: time.Now(), terms: map[int64]bool{}}
}

// Now returns the time since the recording started.
func (r *Recorder) Now() time.Duration { return time.Since(r.start) }

// Add records a request that has completed or failed.
func (r *Recorder) Add(o Op) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log.Ops = append(r.log.Ops, o)
}

// AddFault records a fault that has ended.
func (r *Recorder) AddFault(f Fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log.Faults = append(r.log.Faults, f)
}

// AddLeader records the leader of a term, unless the term is already known.
func (r *Recorder) AddLeader(node int, term int64) {
	now := r.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.terms[term] {
		r.terms[term] = true
		r.log.Elections = append(r.log.Elections, Election{now, node, term})
	}
}

// Log returns a copy of the history so far.
func (r *Recorder) Log() Log {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := Log{slices.Clone(r.log.Ops), slices.Clone(r.log.Faults), slices.Clone(r.log.Elections)}
	slices.SortStableFunc(l.Ops, func(a, b Op) int { return cmp.Compare(a.Call, b.Call) })
	slices.SortStableFunc(l.Faults, func(a, b Fault) int { return cmp.Compare(a.From, b.From) })
	return l
}

// ForKey returns the operations on one semaphore.
func (l Log) ForKey(key string) []Op {
	var ops []Op
	for _, o := range l.Ops {
		if o.Key == key {
			ops = append(ops, o)
		}
	}
	return ops
}

// Keys returns the sorted keys of all semaphores.
func (l Log) Keys() []string {
	var keys []string
	for _, o := range l.Ops {
		keys = append(keys, o.Key)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// WriteTo writes the history in chronological order, one event per line.
func (l Log) WriteTo(w io.Writer) (int64, error) {
	var written int64
	for _, line := range l.lines(func(Op) bool { return true }, 0, 1<<62) {
		n, err := fmt.Fprintln(w, line)
		written += int64(n)
		if err != nil {
			return written, fmt.Errorf("write history: %w", err)
		}
	}
	return written, nil
}

// Excerpt formats up to maxLines events in [from, to], omitting operations on other semaphores.
func (l Log) Excerpt(key string, from, to time.Duration, maxLines int) string {
	lines := l.lines(func(o Op) bool { return o.Key == key && o.Kind != Waiters }, from, to)
	text := ""
	for i, line := range lines {
		if i == maxLines {
			text += fmt.Sprintf("  … and %d more lines\n", len(lines)-maxLines)
			break
		}
		text += "  " + line + "\n"
	}
	return text
}

func (l Log) lines(include func(Op) bool, from, to time.Duration) []string {
	type line struct {
		at   time.Duration
		text string
	}
	var all []line
	for _, o := range l.Ops {
		if include(o) && o.Return >= from && o.Call <= to {
			all = append(all, line{o.Call, o.String()})
		}
	}
	for _, f := range l.Faults {
		if f.To >= from && f.From <= to {
			all = append(all, line{f.From, fmt.Sprintf("%s - %s  FAULT %s", timestamp(f.From), timestamp(f.To), f.Description)})
		}
	}
	for _, r := range l.Elections {
		if r.Seen >= from && r.Seen <= to {
			all = append(all, line{r.Seen, fmt.Sprintf("%s              node %d is the leader of term %d", timestamp(r.Seen), r.Node, r.Term)})
		}
	}
	slices.SortStableFunc(all, func(a, b line) int { return cmp.Compare(a.at, b.at) })
	texts := make([]string, len(all))
	for i, l := range all {
		texts[i] = l.text
	}
	return texts
}
