package script

import (
	"fmt"
	"slices"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// What this mode can do at most.
const (
	MaxCapacity = 100_000
	MaxPermits  = 1_000
	// MaxStep is the most ops and candidates of one step together.
	MaxStep = 1_000
)

// Step is what one call does for requests on one semaphore that share calls, in their order.
//
// The candidates come before the ops: what is free, and what an op frees, goes to them in their order,
// up to the first for whom it does not suffice. While one of them is left, or somebody is behind them,
// or a waiter of another server is older, no op is granted what its holder does not hold already.
type Step struct {
	Ops        []Op
	Candidates []Candidate
	Behind     bool          // others wait at this server behind the candidates
	Doubtful   bool          // more is to be asked for again after this step: what earlier calls did is kept in mind
	Overlaps   bool          // the call before this one has not been answered yet: the releases of that one are kept in mind
	Head       int64         // when the first who waits at this server joined the line, by Redis's clock in milliseconds; 0: nobody waits
	Timeouts   int64         // waits that ended without a grant since the last call that took effect
	Waited     time.Duration // how long those took
	Caught     int64         // permits that this server has set aside ([Layout.Caught]) and now brings: what of all those does not suffice for who waits goes back to the List
	Limits     semaphore.Limits
}

// Op is one request, under the ticket by which it is known again: an Acquire, Release, Renew, Check or
// GiveBack.
type Op struct {
	Request semaphore.Request
	Ticket  semaphore.Ticket
	Again   bool // it was sent before, in a call whose reply was lost
}

// Candidate is a waiter to whom permits may be handed over.
type Candidate struct {
	Acquire *semaphore.Acquire
	Ticket  semaphore.Ticket
	Waited  time.Duration
	Arrival int64 // when it joined the line, by Redis's clock in milliseconds
}

// Outcome is what became of a step.
type Outcome struct {
	Now      int64             // Redis's clock, in milliseconds
	Capacity int64             // afterwards
	Ops      []Result          // one for each op
	Served   []semaphore.Reply // for the first candidates: a *semaphore.Grant, or an error
	NextEnd  time.Duration     // until permits fall free by themselves, if somebody waits here; negative: not at all, or nobody waits
	Free     int64             // permits that the line here may have now
	More     bool              // there is more to be done at once than one call does
	Raw      bool              // somebody waits here, and others work on the semaphore by hand
	Ended    int64             // leases that were found to have ended
	Gone     bool              // there is no such semaphore
	Token    int64             // the latest token of the semaphore
}

// Result is the reply to one op. Joins says that it got nothing and may stand in line.
type Result struct {
	semaphore.Reply
	Joins bool
}

// Serve builds the call of a step on a semaphore. It refuses a step with a request that cannot be part
// of one, and one above MaxStep.
func (l *Library) Serve(key string, stamp Stamp, s *Step) (Call, error) {
	if n := len(s.Ops) + len(s.Candidates); n > MaxStep {
		return Call{}, fmt.Errorf("build a step: %d ops and candidates are more than %d", n, MaxStep)
	}
	runs, holders, own, err := pack(s.Ops)
	if err != nil {
		return Call{}, err
	}
	args := append(make([]string, 0, 5+2*len(s.Ops)+len(s.Candidates)), stamp.args()...)
	args = append(args, s.head(), l.place(key), runs)
	args = append(append(args, holders...), own...)
	for i := range s.Candidates {
		args = append(args, s.Candidates[i].packed())
	}
	return Call{Script: l.serve, Keys: l.layout.keysAndRegistry(key), Types: l.types, Args: args, Lax: s.lax()}, nil
}

// lax says that nobody is told by a step of anything that replicas should know of.
func (s *Step) lax() bool {
	tells := func(op Op) bool {
		switch op.Request.(type) {
		case semaphore.Check, GiveBack:
			return false
		}
		return true
	}
	return len(s.Candidates) == 0 && !slices.ContainsFunc(s.Ops, tells)
}

func (s *Step) head() string {
	var p packed
	p.number(s.Head)
	p.number(s.Timeouts)
	p.number(millis(s.Waited))
	p.number(max(1, millis(s.Limits.DefaultLease)))
	p.number(millis(s.Limits.DefaultIdle))
	p.number(int64(s.Limits.MaxSemaphores))
	p.number(int64(len(s.Ops)))
	p.number(int64(len(s.Candidates)))
	p.byte(s.marks())
	p.number(s.Caught)
	return string(p)
}

func (s *Step) marks() (marks byte) {
	if s.Behind {
		marks |= 1
	}
	if s.Doubtful {
		marks |= 2
	}
	if s.Overlaps {
		marks |= 4
	}
	return marks
}

// place is how a script reaches the others who work on a semaphore: the command to publish with, the
// channel, and the name.
func (l *Library) place(key string) string {
	var p packed
	p.text(l.layout.Publish())
	p.text(l.layout.Channel(key))
	p.text(key)
	return string(p)
}

func (c *Candidate) packed() string {
	p := make(packed, 0, 96)
	p.number(c.Acquire.Permits)
	p.number(lease(c.Acquire.Lease))
	p.number(millis(c.Waited))
	p.number(c.Arrival)
	p.text(c.Acquire.Holder)
	p.text(ticket(c.Ticket))
	p.text(c.Acquire.Label)
	return string(p)
}
