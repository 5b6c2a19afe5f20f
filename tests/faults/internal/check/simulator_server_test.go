package check

import (
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// This file implements the simulated semaphore and its injectable bugs.

func done(n int64) history.Result { return history.Result{Outcome: history.Done, Number: n} }

func (s *simulator) inUse() int64 {
	var n int64
	for _, l := range s.held {
		n += l.permits
	}
	return n
}

func (s *simulator) acquire(r *request) {
	s.expire()
	if i := s.find(r.op); i >= 0 {
		reply := s.held[i].Grant
		reply.Replayed, reply.Lease = true, s.held[i].end-s.now
		r.reply(history.Result{Outcome: history.Done, Grant: reply})
		return
	}
	s.queue = append(s.queue, r)
	s.grantWaiters()
	if r.replied {
		return
	}
	if r.op.Wait == 0 {
		s.timeOut(r)
		return
	}
	s.after(r.op.Wait, func() { s.expire(); s.timeOut(r) })
}

func (s *simulator) timeOut(r *request) {
	i := slices.Index(s.queue, r)
	if i < 0 {
		return
	}
	s.queue = slices.Delete(s.queue, i, i+1)
	r.reply(history.Result{Outcome: history.Null})
	if s.inject("grants after null") {
		s.grant(r)
	}
	s.grantWaiters()
}

// grantWaiters grants permits in queue order while enough are free.
func (s *simulator) grantWaiters() {
	for len(s.queue) > 0 {
		first := 0
		if len(s.queue) > 1 && s.inject("overtakes") {
			first = 1
		}
		r := s.queue[first]
		if s.inUse()+r.op.Permits > s.capacity && !s.inject("grants too many") {
			return
		}
		s.queue = slices.Delete(s.queue, first, first+1)
		s.grant(r)
	}
}

func (s *simulator) grant(r *request) {
	s.token++
	token := s.token
	if s.inject("repeats tokens") {
		s.token--
	}
	if s.inject("lowers tokens") {
		s.token -= 3
	}
	l := &lease{history.Grant{Holder: r.op.Holder, Token: token, Slots: s.slots(r.op.Permits), Lease: r.op.Lease}, r.op.Permits, r.op.Lease, s.now + r.op.Lease}
	if !s.inject("forgets grants") {
		s.held = append(s.held, l)
	}
	s.extend(l)
	r.reply(history.Result{Outcome: history.Done, Grant: l.Grant})
}

// slots returns the n lowest free slots.
func (s *simulator) slots(n int64) []int64 {
	var free []int64
	for slot := int64(0); int64(len(free)) < n; slot++ {
		if !slices.ContainsFunc(s.held, func(l *lease) bool { return slices.Contains(l.Slots, slot) }) {
			free = append(free, slot)
		}
	}
	return free
}

// extend restarts a lease.
func (s *simulator) extend(l *lease) {
	l.end = s.now + l.length
	if s.inject("ends leases early") {
		l.end -= l.length / 2
	}
	s.after(l.length, func() { s.expire() })
}

func (s *simulator) expire() {
	s.held = slices.DeleteFunc(s.held, func(l *lease) bool { return l.end <= s.now })
	s.grantWaiters()
}

func (s *simulator) release(r *request) {
	s.expire()
	i := s.find(r.op)
	if i < 0 {
		if s.inject("releases twice") {
			r.reply(done(1))
			return
		}
		r.reply(done(0))
		return
	}
	if !s.inject("forgets releases") {
		s.held = slices.Delete(s.held, i, i+1)
	}
	s.grantWaiters()
	r.reply(done(1))
}

func (s *simulator) renew(r *request) {
	s.expire()
	i := s.find(r.op)
	if i < 0 {
		r.reply(done(0))
		return
	}
	if !s.inject("forgets renewals") {
		s.extend(s.held[i])
	}
	r.reply(done(s.held[i].length.Milliseconds()))
}

func (s *simulator) check(r *request) {
	s.expire()
	if s.find(r.op) < 0 {
		r.reply(done(0))
		return
	}
	r.reply(done(1))
}

func (s *simulator) list(r *request) {
	var holders []string
	for _, waiting := range s.queue {
		holders = append(holders, waiting.op.Holder)
	}
	r.reply(history.Result{Outcome: history.Done, Queue: holders})
}

func (s *simulator) count(r *request) {
	s.expire()
	n := s.inUse()
	r.reply(history.Result{Outcome: history.Done, Counters: history.Counters{Capacity: s.capacity, InUse: n, Available: s.capacity - n}})
}

func simulatorConfig(capacity int64) Config {
	return Config{Capacity: map[string]int64{"k": capacity}, Hold: 50 * time.Millisecond, Grace: 50 * time.Millisecond, Slack: 20 * time.Millisecond}
}

// Without this test, a checker that rejects everything would detect every bug.
func TestCorrectSimulationPasses(t *testing.T) {
	for seed := range uint64(24) {
		capacity := int64(1 + seed%3)
		l := simulate(seed, capacity, "", 3*time.Second)
		for _, v := range Invariants(l, simulatorConfig(capacity)) {
			t.Errorf("seed %d: unexpected violation: %v", seed, v)
		}
		for _, v := range Linearizable(l, simulatorConfig(capacity), timeout) {
			if !v.Linearizable {
				t.Errorf("seed %d: not linearizable (undecided: %v, %d steps)\n%s", seed, v.Undecided, v.Steps, v.Description)
			}
		}
	}
}

// A bug is not observable in every run, so detecting it in half of them is enough.
func TestInjectedBugsAreDetected(t *testing.T) {
	const runs = 12
	for bug, invariant := range map[string]string{
		"grants too many": "capacity", "repeats tokens": "tokens", "lowers tokens": "tokens", "forgets grants": "acknowledged grants",
		"ends leases early": "acknowledged grants", "forgets releases": "releases", "forgets renewals": "acknowledged grants",
		"releases twice": "releases", "overtakes": "queue", "grants after null": "",
	} {
		t.Run(bug, func(t *testing.T) {
			violating, nonlinearizable := 0, 0
			for seed := range uint64(runs) {
				capacity := int64(1 + seed%3)
				l := simulate(seed, capacity, bug, 3*time.Second)
				found := Invariants(l, simulatorConfig(capacity))
				if violates(found, invariant) || invariant == "" && len(found) > 0 {
					violating++
				}
				for _, v := range Linearizable(l, simulatorConfig(capacity), 20*time.Second) {
					if !v.Linearizable && !v.Undecided {
						nonlinearizable++
					}
				}
			}
			t.Logf("%d of %d runs violate the invariant, %d are not linearizable", violating, runs, nonlinearizable)
			if violating < runs/2 && nonlinearizable < runs/2 {
				t.Errorf("the two checks detected the bug in %d and %d of %d runs, want at least half", violating, nonlinearizable, runs)
			}
		})
	}
}
