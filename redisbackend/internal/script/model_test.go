package script

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

// TestAgreesWithClusterMode sends random batches to the library and to the state machine of cluster mode, and
// compares all results and events. Every other seed also uses priorities, pauses, rates and budgets.
func TestAgreesWithClusterMode(t *testing.T) {
	f := newFixture(t)
	f.limits.MaxWaiters = 3
	for seed := range uint64(120) {
		f.raw("FLUSHALL")
		f.tickets = 0
		random, state, a := rand.New(rand.NewPCG(seed, 0)), fsm.New(), f.server("a")
		var history []string
		for range 40 {
			f.advance(pick(random, 0, 0, 100*time.Millisecond))
			batch := make([]any, 1+random.IntN(6))
			for i := range batch {
				batch[i] = randomRequest(random)
				if seed%2 == 1 {
					batch[i] = withThrottle(random, batch[i].(semaphore.Request))
				}
				history = append(history, fmt.Sprintf("\n%s %T%+[2]v", f.now.Format("05.0"), batch[i]))
			}
			want := describe(f.applyTo(state, batch))
			if got := describe(a.do(batch...)); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: %v\ngot  %q\nwant %q", seed, history, got, want)
			}
			a.checkInvariants()
		}
	}
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// randomRequest returns a request whose deadlines fall between the steps of the clock.
func randomRequest(random *rand.Rand) semaphore.Request {
	const ms = time.Millisecond
	setting := func(d time.Duration) semaphore.OptionalDuration {
		return pick(random, semaphore.OptionalDuration{}, semaphore.OptionalDuration{}, semaphore.Some(d))
	}
	holder, capacity := fmt.Sprint(random.IntN(7)), random.Int64N(6)
	owner := pick(random, "", "", "p1", "p2")
	lease := pick(random, 0, 0, 150*ms, 450*ms, semaphore.Persist)
	settings := semaphore.Settings{Lease: setting(250 * ms), MaxLease: setting(350 * ms)}
	if random.IntN(3) == 0 {
		settings.MaxWaiters = semaphore.SomeInt(random.Int64N(5))
	}
	switch random.IntN(10) {
	case 0:
		settings.Quarantine, settings.MaxHold = setting(200*ms), setting(550*ms)
		return semaphore.Create{Key: "k", Capacity: capacity, Settings: settings, IfAbsent: pick(random, false, true)}
	case 1:
		return pick[semaphore.Request](random, semaphore.Resize{Key: "k", Capacity: capacity, Settings: settings},
			semaphore.Delete{Key: "k", Force: pick(random, false, true)}, semaphore.Cancel{Key: "k", Holder: holder, Owner: owner})
	case 2:
		return pick[semaphore.Request](random, semaphore.Inspect{Key: "k"}, semaphore.Position{Key: "k", Holder: holder})
	case 3:
		return semaphore.Renew{Key: "k", Holder: holder, Lease: lease}
	case 4, 5:
		return semaphore.Release{Key: "k", Holder: holder, Owner: owner}
	}
	var template *semaphore.Template
	if random.IntN(4) == 0 {
		settings.Quarantine, settings.MaxHold = setting(200*ms), setting(550*ms)
		template = semaphore.NewTemplate(pick(random, semaphore.OptionalInt{}, semaphore.SomeInt(random.Int64N(6))), settings, nil)
	}
	return semaphore.Acquire{
		Key: "k", Holder: holder, Permits: pick[int64](random, 1, 1, 1, 2), Lease: lease, Wait: pick(random, 0, time.Hour),
		Create: random.IntN(8) == 0, Capacity: capacity, NewToken: random.IntN(8) == 0, Template: template,
		MaxWaiters: pick[int64](random, 0, 0, 0, 1, 3), Owner: owner,
	}
}

// withThrottle adds a priority, a cost, a rate or a budget to a request, or replaces it by a pause or a listing.
//
// Each bucket gains a token in a whole number of nanoseconds. The state machine would round other times up, and could
// then report a delay that is a millisecond longer.
func withThrottle(random *rand.Rand, request semaphore.Request) semaphore.Request {
	const ms = time.Millisecond
	var unset semaphore.OptionalRate
	off := semaphore.OptionalRate{Set: true}
	rate := pick(random, unset, unset, off, semaphore.NewRate(8, 1013*ms, 0), semaphore.NewRate(4, 709*ms, 3))
	budget := pick(random, unset, off, semaphore.NewBudget(40, 1117*ms, 0), semaphore.NewBudget(20, 311*ms, 30))

	switch r := request.(type) {
	case semaphore.Create:
		r.Settings.Rate = rate
		r.Settings.Budget = budget
		return r
	case semaphore.Resize:
		r.Settings.Rate = rate
		r.Settings.Budget = budget
		return r
	case semaphore.Acquire:
		r.Priority = pick(random, 0, 0, 100*ms, 200*ms, semaphore.MaxPriority)
		r.Cost = pick[int64](random, 0, 1, 5, 15, 30)
		if r.Template != nil {
			settings := r.Template.Settings.With(semaphore.Settings{Rate: rate, Budget: budget})
			r.Template = semaphore.NewTemplate(r.Template.Capacity, settings, nil)
		}
		return r
	case semaphore.Release:
		if random.IntN(3) > 0 {
			r.Cost = semaphore.SomeInt(pick[int64](random, 0, 3, 25, 1000))
		}
		return r
	case semaphore.Renew:
		return pick[semaphore.Request](random, r,
			semaphore.Pause{Key: "k", Duration: pick(random, 0, 50*ms, 200*ms)},
			semaphore.Resize{Key: "k", Capacity: 1 + random.Int64N(5), Settings: semaphore.Settings{Rate: rate, Budget: budget}},
			semaphore.Inspect{Key: "k"},
			semaphore.Holders{Key: "k", Count: 100},
			semaphore.Waiters{Key: "k", Count: 100})
	}
	return request
}

// applyTo executes a batch in cluster mode, with the tickets that the next call will have.
func (f *fixture) applyTo(state *fsm.State, batch []any) (results []Result) {
	var data []byte
	var requests []semaphore.Request
	for _, request := range batch {
		data = fsm.AppendRequest(data, request.(semaphore.Request))
		requests = append(requests, request.(semaphore.Request))
	}
	store, _ := new(fsm.SentTemplates).Prepare(slices.Values(requests))
	data = append(fsm.AppendRequest(nil, store), data...)
	entry := fsm.NewEntry(fsm.NewestVersion, 1)
	entry.Connect("node", 1, time.Second)
	entry.Add(append(fsm.AppendBatch(nil, fsm.BatchHeader{Process: 1, First: f.tickets + 1, Requests: 1 + len(batch)}, f.limits, len(data)), data...))
	out, err := state.Apply(entry.Seal(fsm.Time(f.now.UnixMicro()), 0), 1, func(uint64) bool { return true })
	f.equal(err, nil)
	f.tickets++ // for the request that has stored the templates
	for _, reply := range out.Batches[0].Replies[1:] {
		results = append(results, Result{Reply: reply})
	}
	for _, event := range out.Events {
		if event.Reply.Err != semaphore.ErrNoSemaphore { // the library has one event for all waiters
			results = append(results, Result{Reply: event.Reply, Event: true, Ticket: event.Ticket.Number})
		}
	}
	return results
}

// describe formats results, followed by events, without tokens and slots, which may differ between the modes.
func describe(results []Result) []string {
	var replies, events []string
	for _, r := range results {
		switch value := r.Value.(type) {
		case Queued:
			r.Value = fsm.Queued{}
		case Deleted:
			continue
		case *semaphore.Grant:
			r.Value = []any{value.Holder, value.Lease, value.Replayed, value.Reissued}
		case *semaphore.Info:
			value.LastToken, value.FencingRows, value.Groups = 0, 0, 0
			value.MinToken = 0
			value.Revision = 0
			value.NextStart = roundUp(value.NextStart)
		case *semaphore.HolderPage:
			for i := range value.Rows {
				value.Rows[i].Token = 0
				value.Rows[i].Slot = 0
			}
		}
		text := tokens.ReplaceAllString(fmt.Sprintf("%d %+v %v %v", r.Ticket, r.Value, r.Err, roundUp(r.RetryAfter)), "")
		if r.Event {
			events = append(events, text)
		} else {
			replies = append(replies, text)
		}
	}
	slices.Sort(events)
	return append(replies, events...)
}

// roundUp rounds a delay to the milliseconds that clients see.
func roundUp(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

var tokens = regexp.MustCompile(`token \d+`)

// checkInvariants checks the public keys against SEM.INFO, and that holders have distinct slots.
func (s *server) checkInvariants() {
	results := s.do(&Op{Request: semaphore.Inspect{}}, &Op{Request: semaphore.Holders{Count: 100}})
	info, exists := results[0].Value.(*semaphore.Info)
	if !exists {
		s.wantPermits(0, 0)
		return
	}
	held, taken := info.InUse+info.Quarantined, map[int64]bool{}
	s.wantPermits(max(0, info.Capacity-held), held)
	for _, row := range results[1].Value.(*semaphore.HolderPage).Rows {
		if taken[row.Slot] || row.Slot >= min(info.FencingRows, 5) {
			s.Fatalf("invalid slot in %+v", results[1].Value)
		}
		taken[row.Slot] = true
	}
}
