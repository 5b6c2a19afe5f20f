package server

import (
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// fakeBackend is a minimal backend that records its calls. Leases never expire, and tokens count from 1.
type fakeBackend struct {
	mu        sync.Mutex
	sems      map[string]*fakeSem
	token     int64
	calls     [][]semaphore.Request
	revoked   []string
	absent    []string // holders that keep their queue position
	canDetach bool     // a detached waiter stays in the queue
	cutOff    bool     // Revoke has no effect
	before    func()   // called before each Do, without the lock

}

type fakeSem struct {
	capacity int64
	settings semaphore.Settings
	holders  map[string]*semaphore.Grant
	queue    []*fakeWaiter
}

type fakeWaiter struct {
	request semaphore.Acquire
	waiting *semaphore.Waiting
	timer   *time.Timer
}

func newFake() *fakeBackend { return &fakeBackend{sems: map[string]*fakeSem{}} }

func (f *fakeBackend) Do(requests []semaphore.Request) []semaphore.Reply {
	if f.before != nil {
		f.before()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, slices.Clone(requests))
	replies := make([]semaphore.Reply, len(requests))
	for i, q := range requests {
		replies[i].Value, replies[i].Err = f.execute(q)
	}
	return replies
}

func (f *fakeBackend) execute(q semaphore.Request) (any, error) {
	s := f.sems[q.Semaphore()]
	switch q := q.(type) {
	case semaphore.Create:
		if s != nil && s.capacity != q.Capacity {
			return nil, semaphore.Errorf(semaphore.CodeConflict, "capacity is %d", s.capacity)
		}
		if s == nil {
			f.sems[q.Key] = &fakeSem{capacity: q.Capacity, settings: q.Settings, holders: map[string]*semaphore.Grant{}}
		}
		return nil, nil
	case semaphore.Scan:
		page := &semaphore.KeyPage{}
		for k := range f.sems {
			page.Keys = append(page.Keys, k)
		}
		slices.Sort(page.Keys)
		return page, nil
	case semaphore.Acquire:
		if s == nil && !q.MayCreate() {
			return nil, semaphore.ErrNoSemaphore
		}
		if s == nil {
			s = &fakeSem{capacity: q.Capacity, holders: map[string]*semaphore.Grant{}}
			if q.HasTemplateCapacity() {
				s.capacity = q.Template.Capacity.Value
			}
			f.sems[q.Key] = s
		}
		return f.acquire(s, q)
	}
	if s == nil {
		return nil, semaphore.ErrNoSemaphore
	}
	return f.executeOn(s, q)
}

func (f *fakeBackend) executeOn(s *fakeSem, q semaphore.Request) (any, error) {
	switch q := q.(type) {
	case semaphore.Release:
		if s.holders[q.Holder] == nil {
			return semaphore.Number(0), nil
		}
		f.free(s, q.Holder)
		return semaphore.Number(1), nil
	case semaphore.Renew:
		return semaphore.Number(q.Lease.Milliseconds()), nil
	case semaphore.Check:
		g := s.holders[q.Holder]
		return semaphore.Number(oneIf(g != nil && g.Token == q.Token)), nil
	case semaphore.Resize:
		s.capacity = q.Capacity.Value
		return f.usage(s), nil
	case semaphore.Inspect:
		return &semaphore.Info{Name: q.Key, Usage: f.usage(s), Waiters: int64(len(s.queue)), Settings: s.settings, LastToken: f.token}, nil
	case semaphore.Holders:
		page := &semaphore.HolderPage{}
		for h, g := range s.holders {
			page.Rows = append(page.Rows, semaphore.HolderRow{Holder: h, Token: g.Token, Permits: 1, Remaining: g.Lease})
		}
		return page, nil
	case semaphore.Waiters:
		page := &semaphore.WaiterPage{}
		for _, w := range s.queue {
			page.Rows = append(page.Rows, semaphore.WaiterRow{Holder: w.request.Holder, Permits: 1, Label: w.request.Label})
		}
		return page, nil
	case semaphore.Delete:
		delete(f.sems, q.Key)
		return semaphore.Number(1), nil
	}
	return semaphore.Number(0), nil
}

func (f *fakeBackend) usage(s *fakeSem) semaphore.Usage {
	held := int64(len(s.holders))
	return semaphore.Usage{Capacity: s.capacity, InUse: held, Available: max(0, s.capacity-held)}
}

func (f *fakeBackend) acquire(s *fakeSem, q semaphore.Acquire) (any, error) {
	if g := s.holders[q.Holder]; g != nil {
		again := *g
		again.Replayed = !q.NewToken
		again.Reissued = q.NewToken
		return &again, nil
	}
	if int64(len(s.holders)) < s.capacity {
		return f.grant(s, q), nil
	}
	if q.Wait == 0 {
		return nil, nil
	}
	w := &fakeWaiter{request: q}
	leave := func() { f.leave(s, w) }
	w.timer = time.AfterFunc(q.Wait, leave)
	s.queue = append(s.queue, w)
	waiting := &semaphore.Waiting{Cancel: leave, Detach: leave}
	w.waiting = waiting
	waiting.HangUp = func() {
		f.mu.Lock()
		f.absent = append(f.absent, q.Holder)
		f.mu.Unlock()
		leave()
	}
	if f.canDetach {
		waiting.Detach = func() { f.detach(w) }
	}
	return waiting, nil
}

func (f *fakeBackend) enableDetach() {
	f.mu.Lock()
	f.canDetach = true
	f.mu.Unlock()
}

func (f *fakeBackend) detach(w *fakeWaiter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.timer.Stop()
	w.waiting.Finish(semaphore.Reply{Err: semaphore.ErrShutdown})
}

func (f *fakeBackend) grant(s *fakeSem, q semaphore.Acquire) *semaphore.Grant {
	f.token++
	slot := int64(len(s.holders))
	lease := q.Lease
	if lease == 0 {
		lease = 30 * time.Second
	}
	g := &semaphore.Grant{Holder: q.Holder, Token: f.token, Slots: []semaphore.Range{{First: slot, Last: slot}}, Lease: lease}
	s.holders[q.Holder] = g
	return g
}

func (f *fakeBackend) free(s *fakeSem, holder string) {
	delete(s.holders, holder)
	for len(s.queue) > 0 && int64(len(s.holders)) < s.capacity {
		w := s.queue[0]
		s.queue = s.queue[1:]
		w.timer.Stop()
		w.waiting.Finish(semaphore.Reply{Value: f.grant(s, w.request)})
	}
}

func (f *fakeBackend) leave(s *fakeSem, w *fakeWaiter) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.Index(s.queue, w); i >= 0 {
		s.queue = slices.Delete(s.queue, i, i+1)
		w.timer.Stop()
		w.waiting.Finish(semaphore.Reply{})
	}
}

func (f *fakeBackend) Revoke(key string, g *semaphore.Grant, keepPosition bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if keepPosition {
		f.absent = append(f.absent, g.Holder)
	}
	f.revoked = append(f.revoked, g.Holder)
	if s := f.sems[key]; s != nil && s.holders[g.Holder] == g && !f.cutOff {
		f.free(s, g.Holder)
	}
}

func (f *fakeBackend) held(key string) (holders, waiters int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.sems[key]
	if s == nil {
		return 0, 0
	}
	return len(s.holders), len(s.queue)
}

func (f *fakeBackend) batchSizes() []int {
	f.mu.Lock()
	defer f.mu.Unlock()
	var lengths []int
	for _, c := range f.calls {
		lengths = append(lengths, len(c))
	}
	return lengths
}

// endLastWait ends the newest wait with the given reply.
func (f *fakeBackend) endLastWait(key string, reply semaphore.Reply) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.sems[key]
	w := s.queue[len(s.queue)-1]
	s.queue = s.queue[:len(s.queue)-1]
	w.timer.Stop()
	w.waiting.Finish(reply)
}
