package check

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/semserver/semserver/tests/faults/internal/history"
)

// simulator runs a semaphore and its clients in virtual time. Its history is valid unless a bug is injected.
type simulator struct {
	*rand.Rand
	capacity int64
	bug      string // empty for correct behavior
	events   events
	now      time.Duration
	token    int64
	held     []*lease
	queue    []*request
	ops      []history.Op
	clients  int
	until    time.Duration
}

type event struct {
	at time.Duration
	do func()
}

type events []event

func (e events) Len() int           { return len(e) }
func (e events) Less(i, j int) bool { return e[i].at < e[j].at }
func (e events) Swap(i, j int)      { e[i], e[j] = e[j], e[i] }
func (e *events) Push(x any)        { *e = append(*e, x.(event)) }
func (e *events) Pop() any {
	old := *e
	last := old[len(old)-1]
	*e = old[:len(old)-1]
	return last
}

// lease is the server's record of a grant.
type lease struct {
	history.Grant
	permits int64
	length  time.Duration
	end     time.Duration
}

// request is an in-flight request.
type request struct {
	op      history.Op
	reply   func(history.Result)
	replied bool
}

// simulate runs a simulation and returns its history.
func simulate(seed uint64, capacity int64, bug string, length time.Duration) history.Log {
	s := &simulator{Rand: rand.New(rand.NewPCG(seed, 1)), capacity: capacity, bug: bug, until: length}
	for range 6 {
		s.clients++
		s.after(s.upTo(50*time.Millisecond), s.attempt(s.clients, 0))
	}
	s.after(0, s.observe)
	for len(s.events) > 0 {
		next := heap.Pop(&s.events).(event)
		s.now = next.at
		next.do()
	}
	return recorded(s.ops)
}

func (s *simulator) upTo(d time.Duration) time.Duration { return time.Duration(s.Int64N(int64(d))) }

func (s *simulator) after(d time.Duration, do func()) { heap.Push(&s.events, event{s.now + d, do}) }

// inject reports whether to trigger the given bug now.
func (s *simulator) inject(bug string) bool { return s.bug == bug && s.IntN(4) == 0 }

// send delivers a request and its reply after random delays. It loses some of each.
func (s *simulator) send(client int, o history.Op, effect func(*request), then func(history.Result)) {
	o.Client, o.Key, o.Call = client, "k", s.now
	r := &request{op: o}
	lost, requestLost := s.IntN(30) == 0, s.IntN(2) == 0
	r.reply = func(result history.Result) {
		if r.replied {
			return
		}
		r.replied = true
		if lost {
			result = history.Result{Outcome: history.Unknown, Code: history.Broken}
		}
		s.after(s.upTo(8*time.Millisecond), func() {
			r.op.Return, r.op.Result = s.now, result
			s.ops = append(s.ops, r.op)
			then(result)
		})
	}
	s.after(s.upTo(8*time.Millisecond), func() {
		if lost && requestLost {
			r.reply(history.Result{})
			return
		}
		effect(r)
	})
}

// attempt returns a client's nth acquire cycle, which uses a new holder ID.
func (s *simulator) attempt(client, n int) func() {
	return func() {
		if s.now > s.until {
			return
		}
		o := history.Op{Kind: history.Acquire, Holder: fmt.Sprint("h", client, ".", n), Permits: 1, Lease: 200 * time.Millisecond}
		if s.capacity > 1 && s.IntN(4) == 0 {
			o.Permits = 2
		}
		if s.IntN(3) > 0 {
			o.Wait = 50*time.Millisecond + s.upTo(300*time.Millisecond)
		}
		next := func(history.Result) { s.after(s.upTo(20*time.Millisecond), s.attempt(client, n+1)) }
		s.send(client, o, s.acquire, func(r history.Result) {
			switch r.Outcome {
			case history.Done:
				s.hold(client, o, r.Grant, next)
			case history.Unknown:
				s.send(client, o, s.acquire, func(r history.Result) {
					if r.Outcome == history.Done {
						s.hold(client, o, r.Grant, next)
						return
					}
					next(r)
				})
			default:
				next(r)
			}
		})
	}
}

// hold performs random operations on a grant, then calls next.
func (s *simulator) hold(client int, o history.Op, g history.Grant, next func(history.Result)) {
	again := func(history.Result) { s.hold(client, o, g, next) }
	req := history.Op{Holder: o.Holder, Token: g.Token, Lease: o.Lease}
	s.after(s.upTo(60*time.Millisecond), func() {
		switch s.IntN(6) {
		case 0:
			req.Kind = history.Check
			s.send(client, req, s.check, again)
		case 1:
			req.Kind = history.Renew
			s.send(client, req, s.renew, again)
		case 2:
			o.Wait = 0
			s.send(client, o, s.acquire, func(r history.Result) {
				if r.Outcome == history.Done {
					g = r.Grant
				}
				s.hold(client, o, g, next)
			})
		case 3: // let the lease expire
			s.after(s.upTo(400*time.Millisecond), func() { req.Kind = history.Check; s.send(client, req, s.check, next) })
		case 4:
			req.Kind = history.Release
			s.send(client, req, s.release, func(history.Result) { s.send(client, req, s.release, next) })
		default:
			req.Kind = history.Release
			s.send(client, req, s.release, next)
		}
	})
}

// observe polls the queue and the counters.
func (s *simulator) observe() {
	if s.now > s.until {
		return
	}
	s.send(0, history.Op{Kind: history.Waiters}, s.list, func(history.Result) {
		s.send(0, history.Op{Kind: history.Info}, s.count, func(history.Result) { s.after(s.upTo(20*time.Millisecond), s.observe) })
	})
}

func (s *simulator) find(o history.Op) int {
	return slices.IndexFunc(s.held, func(l *lease) bool { return l.Holder == o.Holder && (o.Token == 0 || l.Token == o.Token) })
}
