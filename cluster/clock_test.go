package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
	"pgregory.net/rapid"

	"github.com/semserver/semserver/cluster/internal/batcher"
	"github.com/semserver/semserver/semaphore"
)

// clockSim is a cluster without network and disk: its nodes apply one agreed log, each at its own
// pace, on monotonic clocks that run at slightly different rates and arbitrary wall clocks.
// The proposer and the machine are the real ones.
type clockSim struct {
	t      *rapid.T
	now    time.Duration // real time
	log    []*clockEntry // committed
	nodes  []*clockNode
	term   uint64
	leader *clockNode // according to Raft
	leases []*timedLease
	keys   int
	open   []*openCall
	// delays are the spans in which the cluster's clock may have stood still.
	delays []span
}

type span struct{ from, to time.Duration }

type clockEntry struct {
	term     uint64
	data     []byte
	proposed time.Duration // real time
	future   *fakeFuture
}

// timedLease is a grant as an outside observer timed it.
type timedLease struct {
	key     string
	length  time.Duration
	granted time.Duration // real time of the proposal: the grant is not older
	ended   bool
}

type clockNode struct {
	sim         *clockSim
	name        int
	rate        float64 // of its monotonic clock, within 0.5 % of real time
	offset      time.Duration
	wall        time.Duration // offset of its wall clock
	leads       bool          // as last reported by Raft
	reelected   bool          // it loses and regains leadership just before its next proposal
	term        uint64
	uncommitted []*clockEntry
	applied     int
	m           *stateMachine
	p           *proposer
}

type fakeFuture struct {
	done   chan struct{}
	err    error
	answer any
}

func (f *fakeFuture) Error() error  { <-f.done; return f.err }
func (f *fakeFuture) Response() any { return f.answer }
func (f *fakeFuture) Index() uint64 { return 0 }

func (f *fakeFuture) resolve(answer any, err error) {
	f.answer, f.err = answer, err
	close(f.done)
}

// The node's view of Raft.

func (n *clockNode) State() raft.RaftState {
	if n.leads {
		return raft.Leader
	}
	return raft.Follower
}

func (n *clockNode) CurrentTerm() uint64 { return n.term }

func (n *clockNode) ApplyLog(l raft.Log, _ time.Duration) raft.ApplyFuture {
	f := &fakeFuture{done: make(chan struct{})}
	if !n.leads {
		f.resolve(nil, raft.ErrNotLeader)
		return f
	}
	if n.reelected {
		n.reelected = false
		n.sim.term += 2
		n.term = n.sim.term
	}
	n.uncommitted = append(n.uncommitted, &clockEntry{term: n.term, data: l.Data, proposed: n.sim.now, future: f})
	return f
}

func (n *clockNode) clock() Clock {
	return Clock{
		Monotonic: func() time.Duration { return n.offset + time.Duration(float64(n.sim.now)*n.rate) },
		Wall:      func() time.Time { return time.Unix(1.8e9, 0).Add(n.sim.now + n.wall) },
	}
}

// start starts a new process with an empty state.
func (n *clockNode) start() {
	cfg := DefaultConfig()
	cfg.Clock, cfg.Logger, cfg.Metrics = n.clock(), slog.New(slog.NewTextHandler(io.Discard, nil)), NewMetrics(prometheus.NewRegistry())
	node := bareNode(cfg, fmt.Sprint(n.name))
	node.proposer.raft = n
	n.m, n.p, n.applied = node.stateMachine, node.proposer, 0
}

// settle waits until the goroutines that follow futures have nothing left to do.
func (n *clockNode) settle(open int64) {
	for n.p.futures.Load() > open {
		runtime.Gosched()
	}
}

func (n *clockNode) open() int64 {
	var open int64
	for _, e := range n.sim.log[min(n.applied, len(n.sim.log)):] {
		if e.future != nil && e.future.err == nil && n.owns(e) {
			open++
		}
	}
	return open + int64(len(n.uncommitted))
}

func (n *clockNode) owns(e *clockEntry) bool { return e.future != nil && e.term == n.term && n.leads }

// apply applies up to count entries of the committed log.
func (n *clockNode) apply(count int) {
	for ; count > 0 && n.applied < len(n.sim.log); count-- {
		e := n.sim.log[n.applied]
		n.applied++
		v := n.m.Apply(&raft.Log{Index: uint64(n.applied), Data: e.data, Term: e.term})
		if e.future != nil && n.owns(e) {
			f := e.future
			e.future = nil
			f.resolve(v, nil)
			n.settle(n.open())
		}
	}
}

func (s *clockSim) commit() {
	if s.leader == nil {
		return
	}
	s.log = append(s.log, s.leader.uncommitted...)
	s.leader.uncommitted = nil
}

// elect moves leadership. Some uncommitted entries of the former leader may be in
// the log of the new one, which then commits them, late and under their old term.
func (s *clockSim) elect(to *clockNode, survive int) {
	if old := s.leader; old != nil {
		kept := old.uncommitted[:min(survive, len(old.uncommitted))]
		if old == to {
			kept = old.uncommitted // its own log is still its own
		}
		lost := old.uncommitted[len(kept):]
		old.uncommitted = nil
		for _, e := range append(kept[:len(kept):len(kept)], lost...) {
			e.future.resolve(nil, raft.ErrLeadershipLost)
		}
		for _, e := range s.log[min(old.applied, len(s.log)):] {
			if e.future != nil {
				e.future.resolve(nil, raft.ErrLeadershipLost)
				e.future = nil
			}
		}
		for _, e := range kept {
			e.future = nil
		}
		s.log = append(s.log, kept...)
		old.leads = false
		old.settle(0)
	}
	s.term++
	s.leader = to
	if to != nil {
		to.term, to.leads = s.term, true
	}
}

// pass advances time, and runs the leader's proposer whenever it is due.
func (s *clockSim) pass(d time.Duration) {
	end := s.now + d
	for s.now < end {
		step := end - s.now
		if s.leader != nil {
			step = min(step, s.leader.p.step())
			s.commit()
			for _, n := range s.nodes {
				if n == s.leader {
					n.apply(math.MaxInt)
				}
			}
			if len(s.leader.p.wakeCh) > 0 {
				<-s.leader.p.wakeCh
				step = min(step, 50*time.Microsecond)
			}
		}
		s.now += max(step, 50*time.Microsecond)
	}
}

// stable waits for a leader, and ends the span in which the clock may have stopped.
func (s *clockSim) stable() {
	if s.leader == nil {
		s.elect(s.nodes[rapid.IntRange(0, len(s.nodes)-1).Draw(s.t, "elected")], 0)
	}
	for range 1000 {
		if s.leader.p.leadership() != nil && s.leader.p.leadership().term == s.term {
			s.closeDelay()
			return
		}
		s.pass(time.Millisecond)
	}
	s.t.Fatal("no leadership although nothing is in its way")
}

func (s *clockSim) openDelay() {
	if len(s.delays) == 0 || s.delays[len(s.delays)-1].to != 0 {
		// A new leader does not know the time since the last tick, which is up to a second while there is a lease.
		s.delays = append(s.delays, span{from: s.now - time.Second})
	}
}

func (s *clockSim) closeDelay() {
	if len(s.delays) > 0 && s.delays[len(s.delays)-1].to == 0 {
		s.delays[len(s.delays)-1].to = s.now
	}
}

// simCall is a call that the simulation polls, because it has only one goroutine.
type simCall struct {
	batcher *batcher.Batcher
	call    *batcher.Call
	result  []semaphore.Reply
}

// submit queues requests at the leader.
func (s *clockSim) submit(requests ...semaphore.Request) *simCall {
	b := s.leader.p.batcher
	call, _ := b.Add(requests)
	return &simCall{batcher: b, call: call}
}

// replies returns nil while the node has calls outstanding.
func (c *simCall) replies() []semaphore.Reply {
	if c.result == nil && c.batcher.Idle() {
		c.result, _ = c.batcher.Wait(c.call) // the simulation abandons no call
	}
	return c.result
}

// send proposes requests at the leader and returns the call with its replies, or nil when there is none.
func (s *clockSim) send(requests ...semaphore.Request) (*simCall, time.Duration) {
	s.stable()
	r := s.submit(requests...)
	began := s.now
	for range 1000 {
		if r.replies() != nil {
			return r, began
		}
		s.pass(100 * time.Microsecond)
	}
	s.t.Fatal("a request was not decided although there is a leader")
	return nil, 0
}

func (s *clockSim) key() string {
	s.keys++
	return fmt.Sprint("k", s.keys)
}

func (s *clockSim) acquire() {
	l := &timedLease{key: s.key(), length: rapid.SampledFrom([]time.Duration{
		50 * time.Millisecond, 700 * time.Millisecond, 5 * time.Second, 30 * time.Second, 10 * time.Minute}).Draw(s.t, "lease")}
	s.stable()
	r, began := s.send(semaphore.Acquire{Key: l.key, Holder: "h", Permits: 1, Lease: l.length, Create: true, Capacity: 1})
	if _, ok := r.replies()[0].Value.(*semaphore.Grant); !ok {
		s.t.Fatalf("acquire: got %v, want a grant", r.replies()[0])
	}
	l.granted = began
	s.leases = append(s.leases, l)
}

// check asks for every lease whether it is live, and compares with real time.
func (s *clockSim) check() {
	var requests []semaphore.Request
	var asked []*timedLease
	for _, l := range s.leases {
		if !l.ended {
			requests, asked = append(requests, semaphore.Inspect{Key: l.key}), append(asked, l)
		}
	}
	if len(asked) == 0 {
		return
	}
	r, began := s.send(requests...)
	for i, l := range asked {
		live := r.replies()[i].Value.(*semaphore.Info).Holders == 1
		l.ended = !live
		// The rate of a clock is trusted to 1 %.
		if earliest := l.granted + l.length - l.length/100; !live && s.now < earliest {
			s.t.Fatalf("lease of %v ended %v early", l.length, earliest-s.now)
		}
		if latest := s.latest(l); live && began > latest {
			s.t.Fatalf("lease of %v is live %v after the latest moment allowed; stood still: %v", l.length, began-latest, s.delays)
		}
	}
}

// latest is when the lease has to be over: its length, the slack, and the time without a leader.
func (s *clockSim) latest(l *timedLease) time.Duration {
	end := l.granted + l.length + l.length/100 + 100*time.Millisecond
	for _, d := range s.delays {
		if d.to > l.granted && d.from < end {
			end += d.to - max(d.from, l.granted)
		}
	}
	return end
}

func (s *clockSim) actions() map[string]func(*rapid.T) {
	node := func(t *rapid.T) *clockNode { return s.nodes[rapid.IntRange(0, len(s.nodes)-1).Draw(t, "node")] }
	return map[string]func(*rapid.T){
		"": func(t *rapid.T) { s.t = t },
		"acquire": func(t *rapid.T) {
			s.t = t
			if len(s.leases) < 30 {
				s.acquire()
			}
		},
		"check": func(t *rapid.T) { s.t = t; s.check() },
		"pass": func(t *rapid.T) {
			s.t = t
			s.stable()
			s.pass(rapid.SampledFrom([]time.Duration{time.Microsecond, 7 * time.Millisecond, 300 * time.Millisecond, 4 * time.Second, 29 * time.Second}).Draw(t, "span"))
		},
		"idle minutes": func(t *rapid.T) { s.t = t; s.stable(); s.pass(5 * time.Minute) },
		"follower applies": func(t *rapid.T) {
			if n := node(t); n != s.leader {
				n.apply(rapid.IntRange(1, 50).Draw(t, "entries"))
			}
		},
		"leader is lost for a while": func(t *rapid.T) {
			s.t = t
			s.openDelay()
			s.elect(nil, rapid.IntRange(0, 3).Draw(t, "survive"))
			s.pass(rapid.SampledFrom([]time.Duration{0, time.Millisecond, time.Second, 20 * time.Second}).Draw(t, "headless"))
			s.elect(node(t), 0)
			s.stable()
		},
		"leader loses and regains unnoticed": func(t *rapid.T) {
			s.t = t
			s.stable()
			s.openDelay()
			s.leader.reelected = true
			s.acquire()
			s.stable()
		},
		"entries under way when the leader is lost": func(t *rapid.T) {
			s.t = t
			s.stable()
			key, lease := s.key(), rapid.SampledFrom([]time.Duration{5 * time.Second, semaphore.Persist}).Draw(t, "lease")
			r := s.submit(semaphore.Acquire{Key: key, Holder: "h", Permits: 1, Lease: lease, Create: true, Capacity: 1})
			s.open = append(s.open, &openCall{key, r, s.leader, s.leader.m})
			began := s.now
			s.leader.p.step() // in the log, not committed
			s.openDelay()
			s.elect(node(t), rapid.IntRange(0, 3).Draw(t, "survive"))
			s.stable()
			if r.replies() != nil && lease != semaphore.Persist {
				s.leases = append(s.leases, &timedLease{key: key, length: lease, granted: began})
			}
		},
		"restart with replay": func(t *rapid.T) {
			s.t = t
			n := node(t)
			if n == s.leader {
				s.openDelay()
				s.elect(nil, 3)
			}
			s.pass(rapid.SampledFrom([]time.Duration{0, time.Second, time.Hour}).Draw(t, "down"))
			n.offset = time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "offset"))
			n.start()
			s.stable()
		},
		"snapshot is installed": func(t *rapid.T) {
			s.t = t
			n, from := node(t), node(t)
			if n == s.leader || from.applied <= n.applied {
				return
			}
			r, w := io.Pipe()
			sn := from.m.state.Snapshot()
			go func() {
				_, err := sn.WriteTo(w)
				sn.Release()
				w.CloseWithError(err)
			}()
			if err := n.m.Restore(r); err != nil {
				t.Fatalf("read snapshot: %v", err)
			}
			n.applied = from.applied
		},
		"wall clock is stepped": func(t *rapid.T) {
			node(t).wall = time.Duration(rapid.Int64Range(-int64(time.Hour), int64(time.Hour)).Draw(t, "step"))
		},
	}
}

// Under any leader changes and restarts, no lease ends early or later than the stated slack, every call is
// answered, and every grant reaches its caller.
func TestLeasesEndOnTimeOverChangesOfLeaderAndRestarts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &clockSim{t: t}
		for i := range 3 {
			n := &clockNode{sim: s, name: i, rate: rapid.Float64Range(0.995, 1.005).Draw(t, "rate"), offset: time.Duration(i) * time.Hour}
			n.start()
			s.nodes = append(s.nodes, n)
		}
		s.stable()
		t.Repeat(s.actions())
		s.t = t
		s.close()
		// Poll often enough to catch a lease that expires late.
		for range 11 {
			s.stable()
			s.pass(time.Minute)
			s.check()
		}
	})
}

// openCall is a request whose entry was in flight when the leader was lost.
type openCall struct {
	key     string
	call    *simCall
	node    *clockNode
	process *stateMachine // that received the request; a restarted process has no record of it
}

// close makes each node the leader once, so that it resends its batches, and checks the open calls.
func (s *clockSim) close() {
	for _, n := range s.nodes {
		s.openDelay()
		s.elect(n, math.MaxInt)
		s.stable()
		s.send(semaphore.Inspect{Key: "none"}) // queued behind all resent batches
	}
	for _, q := range s.open {
		if q.process != q.node.m {
			continue
		}
		if q.call.replies() == nil {
			s.t.Fatalf("the request for %s was never answered", q.key)
		}
		if errors.Is(q.call.replies()[0].Err, semaphore.Uncertain("")) {
			continue // a snapshot was installed over it, and the grant is gone
		}
		r, _ := s.send(semaphore.Inspect{Key: q.key})
		info, exists := r.replies()[0].Value.(*semaphore.Info)
		if !exists || info.Holders == 0 {
			continue
		}
		if g, told := q.call.replies()[0].Value.(*semaphore.Grant); !told || g.Token != info.LastToken {
			s.t.Fatalf("token %d of %s is held, and the client got %v", info.LastToken, q.key, q.call.replies()[0])
		}
	}
}
