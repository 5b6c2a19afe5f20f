package semtest

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// naive is a minimal backend for testing the suite itself: slices under one lock, and a goroutine that polls
// the clock.
type naive struct {
	mu     sync.Mutex
	sems   []*naiveSem // in order of creation
	lastID uint64
	token  int64
	ticket uint64
	flaw   flaw
	stop   chan struct{}
	done   chan struct{}
}

type naiveSem struct {
	id          uint64
	key         string
	capacity    int64
	settings    semaphore.Settings
	implicit    bool
	provisional bool
	absent      []*naiveWaiter // oldest first
	used        time.Time
	lastToken   int64
	grants      []*naiveGrant // in order of tokens
	quarantined []*naiveGrant // in quarantine
	queue       []*naiveWaiter
	counters    semaphore.Counters
}

type naiveGrant struct {
	semaphore.Grant
	label  string
	owner  string
	at     time.Time
	end    time.Time // of the lease; of the quarantine, once that has ended. Zero: never
	length time.Duration
}

type naiveWaiter struct {
	id      uint64
	request semaphore.Acquire
	since   time.Time
	end     time.Time
	ticket  semaphore.Ticket
	waiting *semaphore.Waiting
}

func newNaive(f flaw) *naive {
	n := &naive{flaw: f, stop: make(chan struct{}), done: make(chan struct{})}
	go n.tick()
	return n
}

func (n *naive) close() {
	close(n.stop)
	<-n.done
}

func (n *naive) tick() {
	defer close(n.done)
	clock := time.NewTicker(time.Millisecond)
	defer clock.Stop()
	for {
		select {
		case <-n.stop:
			return
		case <-clock.C:
			n.mu.Lock()
			n.expire(time.Now())
			n.mu.Unlock()
		}
	}
}

func (n *naive) Do(requests []semaphore.Request) []semaphore.Reply {
	n.mu.Lock()
	defer n.mu.Unlock()
	replies := make([]semaphore.Reply, len(requests))
	for i, r := range requests {
		now := time.Now()
		n.expire(now)
		target := n.describeReleaseTarget(r)
		value, err := n.execute(r, now)
		replies[i] = semaphore.Reply{Value: value, Err: err}
		if value == semaphore.Number(1) {
			replies[i].Released = target
		}
	}
	return replies
}

// describeReleaseTarget returns Reply.Released for a request that is about to be executed, in case it succeeds.
func (n *naive) describeReleaseTarget(request semaphore.Request) *semaphore.Released {
	r, isRelease := request.(semaphore.Release)
	s := n.find(r.Key)
	if !isRelease || s == nil || (r.Token != 0 && !r.Force) {
		return nil
	}
	i := s.holding(r.Holder, r.Token)
	if i < 0 {
		return nil
	}
	return &semaphore.Released{Token: s.grants[i].Token, Label: s.grants[i].label}
}

func (n *naive) Revoke(key string, g *semaphore.Grant, keepPosition bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.find(key)
	if s == nil {
		return
	}
	i := s.holding(g.Holder, g.Token)
	if i < 0 || s.grants[i].Ticket != g.Ticket && n.flaw != "revoke ignores the ticket" {
		return
	}
	owner := s.grants[i].owner
	s.grants = slices.Delete(s.grants, i, i+1)
	if keepPosition && g.Arrival != 0 {
		s.keepPosition(g.Holder, owner, g.Arrival)
	}
	n.serve(s, time.Now())
}

func (n *naive) find(key string) *naiveSem {
	for _, s := range n.sems {
		if s.key == key {
			return s
		}
	}
	return nil
}

// early returns how much too early leases and waits end.
func (n *naive) early() time.Duration {
	if n.flaw == "leases end early" {
		return 140 * time.Millisecond
	}
	return 0
}

// expire ends whatever is due.
func (n *naive) expire(now time.Time) {
	for _, s := range slices.Clone(n.sems) {
		n.expireOne(s, now)
	}
}

func (n *naive) expireOne(s *naiveSem, now time.Time) {
	due := func(end time.Time) bool { return !end.IsZero() && !now.Before(end.Add(-n.early())) }
	s.absent = slices.DeleteFunc(s.absent, func(w *naiveWaiter) bool { return due(w.end) })
	s.quarantined = slices.DeleteFunc(s.quarantined, func(g *naiveGrant) bool { return due(g.end) })
	s.grants = slices.DeleteFunc(s.grants, func(g *naiveGrant) bool {
		if !due(g.end) {
			return false
		}
		s.counters.Expirations++
		s.counters.HeldTotal += g.end.Sub(g.at)
		s.used = now
		if s.settings.Quarantine.Set {
			g.end = g.end.Add(s.settings.Quarantine.Value)
			s.quarantined = append(s.quarantined, g)
		}
		return true
	})
	n.serve(s, now)
	s.queue = slices.DeleteFunc(s.queue, func(w *naiveWaiter) bool {
		if !due(w.end) {
			return false
		}
		s.counters.WaitTimeouts++
		s.counters.WaitTotal += now.Sub(w.since)
		s.used = now
		w.waiting.Finish(semaphore.Reply{})
		return true
	})
	n.serve(s, now)
	unused := len(s.grants) == 0 && len(s.queue) == 0 && len(s.quarantined) == 0
	if s.settings.Idle.Set && unused && now.Sub(s.used) >= s.settings.Idle.Value {
		n.sems = slices.DeleteFunc(n.sems, func(o *naiveSem) bool { return o == s })
	}
}

// serve grants to the queue from its head, as far as permits go.
func (n *naive) serve(s *naiveSem, now time.Time) {
	for i := 0; i < len(s.queue); {
		w := s.queue[i]
		if s.capacity > 0 && w.request.Permits > s.capacity {
			w.waiting.Finish(semaphore.Reply{Err: semaphore.Errorf(semaphore.CodeTooMany, "more than the capacity %d", s.capacity)})
			s.queue = slices.Delete(s.queue, i, i+1)
			continue
		}
		if w.request.Permits > s.usage().Available {
			if n.flaw != "small requests overtake" {
				return
			}
			i++
			continue
		}
		s.queue = slices.Delete(s.queue, i, i+1)
		s.counters.GrantsWaited++
		s.counters.WaitTotal += now.Sub(w.since)
		g := n.grant(s, w.request, w.ticket, now)
		g.Arrival = w.id
		w.waiting.Finish(semaphore.Reply{Value: g})
	}
}

func (n *naive) nextToken(s *naiveSem, now time.Time) int64 {
	if n.flaw == "tokens restart with the semaphore" {
		n.token = s.lastToken
	}
	n.token = max(n.token+1, now.UnixMicro()-now.UnixMicro()%time.Minute.Microseconds())
	s.lastToken = n.token
	return n.token
}

func (n *naive) grant(s *naiveSem, r semaphore.Acquire, ticket semaphore.Ticket, now time.Time) *semaphore.Grant {
	g := &naiveGrant{at: now, label: r.Label, owner: r.Owner}
	if n.flaw == "leases start at the request" && r.Wait > 0 {
		now = now.Add(-150 * time.Millisecond)
	}
	g.Grant = semaphore.Grant{Holder: r.Holder, Token: n.nextToken(s, now), Slots: s.lowest(r.Permits), Ticket: ticket}
	s.grants = append(s.grants, g)
	g.lease(s, r.Lease, now)
	answer := g.Grant
	answer.Lease = g.remaining(now)
	return &answer
}

// lease sets the end of a grant, counted from now.
func (g *naiveGrant) lease(s *naiveSem, length time.Duration, now time.Time) {
	if length == 0 {
		length = Limits().DefaultLease
		if s.settings.Lease.Set {
			length = s.settings.Lease.Value
		}
		if s.settings.MaxLease.Set {
			length = min(length, s.settings.MaxLease.Value)
		}
	}
	g.length = length
	g.end = time.Time{}
	if length == semaphore.Persist {
		return
	}
	g.end = now.Add(length)
	if hold := s.settings.MaxHold; hold.Set && g.end.After(g.at.Add(hold.Value)) {
		g.end = g.at.Add(hold.Value)
	}
}

func (g *naiveGrant) remaining(now time.Time) time.Duration {
	if g.end.IsZero() {
		return semaphore.Persist
	}
	return g.end.Sub(now)
}

func (s *naiveSem) holding(holder string, token int64) int {
	return slices.IndexFunc(s.grants, func(g *naiveGrant) bool {
		return g.Holder == holder && (token == 0 || g.Token == token)
	})
}

func (s *naiveSem) waiting(holder string) int {
	return slices.IndexFunc(s.queue, func(w *naiveWaiter) bool { return w.request.Holder == holder })
}

func (s *naiveSem) usage() semaphore.Usage {
	inUse, quarantined := s.held(s.grants), s.held(s.quarantined)
	return semaphore.Usage{Capacity: s.capacity, InUse: inUse, Available: max(0, s.capacity-inUse-quarantined)}
}

func (s *naiveSem) held(grants []*naiveGrant) int64 {
	n := int64(0)
	for _, g := range grants {
		n += slotCount(g.Slots)
	}
	return n
}

// taken lists the slots that are out of circulation, in ascending order.
func (s *naiveSem) taken() []semaphore.Range {
	var taken []semaphore.Range
	for _, g := range slices.Concat(s.grants, s.quarantined) {
		taken = append(taken, g.Slots...)
	}
	slices.SortFunc(taken, func(a, b semaphore.Range) int { return cmp.Compare(a.First, b.First) })
	return taken
}

// lowest finds the lowest free slots.
func (s *naiveSem) lowest(permits int64) []semaphore.Range {
	var free []semaphore.Range
	next := int64(0)
	for _, t := range append(s.taken(), semaphore.Range{First: 1 << 62, Last: 1 << 62}) {
		if n := min(permits, t.First-next); n > 0 {
			free = append(free, semaphore.Range{First: next, Last: next + n - 1})
			permits -= n
		}
		next = t.Last + 1
	}
	return free
}

func (s *naiveSem) keepPosition(holder, owner string, id uint64) {
	request := semaphore.Acquire{Holder: holder, Owner: owner}
	s.absent = append(s.absent, &naiveWaiter{id: id, request: request, end: time.Now().Add(semaphore.HangUpGrace)})
}

// keptPosition returns 0 unless the holder is absent.
func (s *naiveSem) keptPosition(holder string) uint64 {
	for _, w := range s.absent {
		if w.request.Holder == holder {
			return w.id
		}
	}
	return 0
}

func (s *naiveSem) dropPosition(holder string) {
	s.absent = slices.DeleteFunc(s.absent, func(w *naiveWaiter) bool { return w.request.Holder == holder })
}

// hasOtherOwner reports whether the holder holds, waits or is absent with another owner than the given one.
func (s *naiveSem) hasOtherOwner(holder, owner string) bool {
	if owner == "" {
		return false
	}
	if i := s.holding(holder, 0); i >= 0 {
		return s.grants[i].owner != owner
	}
	return slices.ContainsFunc(slices.Concat(s.queue, s.absent), func(w *naiveWaiter) bool {
		return w.request.Holder == holder && w.request.Owner != owner
	})
}
