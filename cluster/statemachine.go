package cluster

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/internal/forward"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

var errSessionReplaced = errors.New("another process has connected to the leader with this node's ID; check that no node runs on a copy of this data directory")

// stateMachine adapts fsm.State to raft.FSM and passes the results on. Replies come from here and not from
// Raft's futures, because an entry can be applied after its future has failed.
//
// Raft calls its methods from one goroutine. Other goroutines use only the atomic fields, and state under mu.
type stateMachine struct {
	cfg         Config
	nodeID      string
	process     uint64
	replier     *replier
	checksummer *checksummer
	followers   *forward.Server
	wake        func() // called after each entry, which may have made room for the next
	expired     func([]semaphore.Expiry)
	// beforeApply waits until an entry is on this node's disk. It returns false if it never will be.
	beforeApply func(index uint64) bool

	mu         sync.Mutex // held while Raft's goroutine uses state, by LocalReader, and by Node.Backup
	state      *fsm.State
	lastClock  clockReading // the state's clock, and when this node applied the entry that set it
	incomplete bool         // entries were skipped because the node closed before they were fsynced

	tokensAhead       bool // the tokens were far ahead of the clock after the last entry
	warnedOfShortIdle bool // warn only once, or a state that hovers around half of its limit would flood the log

	view       atomic.Pointer[stateView] // never nil
	logBytes   atomic.Int64              // applied since the last snapshot
	logEntries atomic.Int64              // applied since the last snapshot
	logNanos   atomic.Int64              // how long it took to apply those entries

	applyStart atomic.Int64 // the monotonic time at which the running Apply began; 0 if none runs
	applyNanos atomic.Int64 // how long the last Apply took
}

// stateView is an immutable summary of the state after an entry.
type stateView struct {
	version      int
	caughtUp     bool     // the state has a session for this process, and so every entry from before the process started
	nextDeadline fsm.Time // valid if hasDeadline is set
	hasDeadline  bool
	hasBacklog   bool // the entry has left work for the next one
	stats        fsm.Stats
	nodes        fsm.Nodes
}

// entryResult is what Raft's future returns to the proposer.
type entryResult struct {
	stale        bool // the entry was built for another term and changed nothing
	disconnected int  // how many processes the entry has disconnected

	// For a TermStart entry:
	clock    clockReading  // the new leader continues the cluster's clock from this reading
	sessions []fsm.Session // the processes that the new leader must hear from
}

func (m *stateMachine) setState(state *fsm.State) {
	m.state = state
	m.lastClock = clockReading{clock: state.Now(), seen: m.cfg.Clock.Monotonic()}
	m.publish()
}

// publish makes the current state visible to other goroutines.
func (m *stateMachine) publish() {
	next, ok := m.state.NextDeadline()
	_, hasSession := m.state.Session(m.process)
	m.view.Store(&stateView{
		version:      m.state.Version(),
		caughtUp:     hasSession,
		nextDeadline: next,
		hasDeadline:  ok,
		hasBacklog:   ok && next <= m.state.Now(),
		stats:        m.state.Stats(),
		nodes:        m.state.Nodes(),
	})
}

// ApplyBatch implements raft.BatchingFSM, which also receives configuration changes.
func (m *stateMachine) ApplyBatch(logs []*raft.Log) []any {
	results := make([]any, len(logs))
	fsynced := m.beforeApply(logs[len(logs)-1].Index)
	if !fsynced {
		m.incomplete = true
		return results
	}

	for i, l := range logs {
		switch l.Type {
		case raft.LogCommand:
			results[i] = m.Apply(l)
		case raft.LogConfiguration:
			m.applyConfiguration(raft.DecodeConfiguration(l.Data))
		}
	}
	return results
}

// Apply implements raft.FSM. It returns an entryResult.
func (m *stateMachine) Apply(l *raft.Log) any {
	m.applyStart.Store(int64(m.cfg.Clock.Monotonic()))
	defer m.applyEnded()

	m.mu.Lock()
	defer m.mu.Unlock()

	start := m.cfg.Clock.Monotonic()
	result, err := m.state.Apply(l.Data, l.Term, m.wantsReplies)
	if err != nil {
		m.cfg.Fatal(fmt.Errorf("apply log entry %d: %w", l.Index, err))
	}
	if slices.Contains(result.Disconnected, m.process) && m.sessionReplaced() {
		// Another process with this node's ID has taken over the session. If this process connected again, it would
		// get a new session, and batches that it resends could be applied a second time.
		m.cfg.Fatal(errSessionReplaced)
	}
	m.logBytes.Add(int64(len(l.Data)))
	m.logEntries.Add(1)
	m.logNanos.Add(int64(m.cfg.Clock.Monotonic() - start))

	response := entryResult{stale: result.Stale, disconnected: len(result.Disconnected)}
	switch {
	case result.Stale:
		m.cfg.Metrics.staleEntries.Inc()
	case result.TermStart != nil:
		// This entry carries no time, so the last reading still holds.
		response.clock = m.lastClock
		response.sessions = m.state.Sessions()
	default:
		m.lastClock = clockReading{clock: m.state.Now(), seen: m.cfg.Clock.Monotonic()}
	}
	m.publish()
	m.checkTokenLead()
	if result.ShortIdle && !m.warnedOfShortIdle {
		m.warnedOfShortIdle = true
		m.cfg.Logger.Warn("semaphores take half of --max-memory or --max-semaphores, so those that an acquire creates now get "+
			"a short idle time; for single-use names, add a template with a short idle time, or raise the limit", "idle", semaphore.CrowdedIdle)
	}

	m.replier.entryApplied(l.Term, result, m.state)
	m.followers.Publish(result)
	m.expired(result.Expired)
	if m.cfg.Tallied != nil && len(result.Tallies) > 0 && m.view.Load().caughtUp { // an earlier process has counted the rest
		m.cfg.Tallied(result.Tallies)
	}
	if m.cfg.Applied != nil && len(result.Expired)+len(result.Changes) > 0 {
		m.cfg.Applied(time.UnixMicro(result.Wall), result.Expired, result.Changes)
	}
	if string(l.Extensions) == checksumMark {
		m.checksummer.schedule(l.Index, m.state)
	}
	m.wake()
	return response
}

// applyEnded records the duration of an Apply.
func (m *stateMachine) applyEnded() {
	m.applyNanos.Store(int64(m.cfg.Clock.Monotonic()) - m.applyStart.Load())
	m.applyStart.Store(0)
}

// latency returns how long the running Apply or the last one has taken, whichever is longer. It does not block.
func (m *stateMachine) latency() time.Duration {
	var running time.Duration
	if start := m.applyStart.Load(); start != 0 { // first, so that an Apply that ends in between is not missed
		running = m.cfg.Clock.Monotonic() - time.Duration(start)
	}
	return max(running, time.Duration(m.applyNanos.Load()))
}

// checkTokenLead warns when the tokens get far ahead of this node's clock. Earlier backups do not know of that lead, so
// a new cluster that is restored from one would issue lower tokens.
func (m *stateMachine) checkTokenLead() {
	lead := time.UnixMicro(m.state.LastToken()).Sub(m.cfg.Clock.Wall())
	ahead := lead > semaphore.TokenTolerance
	if ahead && !m.tokensAhead {
		m.cfg.Logger.Warn("fencing tokens are far ahead of the clock; check the clock, "+
			"and take a new backup unless you have one from since they jumped",
			"lead", lead.Round(time.Second))
	}
	m.tokensAhead = ahead
}

// wantsReplies reports whether this node delivers the replies for a process. It does not compute other replies.
func (m *stateMachine) wantsReplies(process uint64) bool {
	return process == m.process || m.followers.Wants(process)
}

// sessionReplaced reports whether this node's session now belongs to another process.
func (m *stateMachine) sessionReplaced() bool {
	return slices.ContainsFunc(m.state.Sessions(), func(s fsm.Session) bool {
		return s.Node == m.nodeID && s.Process != m.process
	})
}

func (m *stateMachine) applyConfiguration(c raft.Configuration) {
	m.mu.Lock()
	defer m.mu.Unlock()

	var ids []string
	for _, s := range c.Servers {
		ids = append(ids, string(s.ID))
	}
	m.state.SetNodes(ids)
	m.publish()
}

// Snapshot implements raft.FSM. It takes constant time, and the snapshot is written concurrently with Apply.
func (m *stateMachine) Snapshot() (raft.FSMSnapshot, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.incomplete {
		return nil, errors.New("the state lacks entries that were not fsynced")
	}

	// The log counts until the snapshot is on disk, so that compactLog retries one that fails.
	coveredBytes := m.logBytes.Load()
	coveredEntries := m.logEntries.Load()
	coveredNanos := m.logNanos.Load()
	persisted := func() {
		m.logBytes.Add(-coveredBytes)
		m.logEntries.Add(-coveredEntries)
		m.logNanos.Add(-coveredNanos)
	}
	return snapshot{Snapshot: m.state.Snapshot(), metrics: m.cfg.Metrics, persisted: persisted}, nil
}

// Restore implements raft.FSM. Despite its name, it reads a snapshot and has nothing to do with backups.
//
// It drops the old state first, so that two states are never in memory. An error is therefore fatal, but it is unlikely:
// the snapshot store has already verified the checksum.
func (m *stateMachine) Restore(r io.ReadCloser) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	defer r.Close()
	m.state = nil
	runtime.GC()
	state, err := fsm.ReadSnapshot(r)
	if err != nil {
		m.cfg.Fatal(fmt.Errorf("install snapshot: %w", err))
	}
	m.setState(state)
	m.replier.snapshotInstalled(state)
	m.wake()
	return nil
}

// snapshot adapts fsm.Snapshot to raft.FSMSnapshot.
type snapshot struct {
	*fsm.Snapshot
	metrics   *Metrics
	persisted func() // called when Persist has succeeded
}

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	start := time.Now()
	size, err := s.WriteTo(sink)
	if err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return err
	}

	s.metrics.snapshotSeconds.Observe(time.Since(start).Seconds())
	s.metrics.snapshotBytes.Set(float64(size))
	s.persisted()
	return nil
}
