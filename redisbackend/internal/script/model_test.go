package script

import (
	"flag"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/semaphore"
)

var modelSeeds = flag.Uint64("model-seeds", 100, "compare with cluster mode for this many seeds")

// TestAgreesWithClusterMode sends random batches to the library and to the state machine of cluster mode, and
// compares all results and events. It fails if a request has a field that was never drawn, such as a new setting.
func TestAgreesWithClusterMode(t *testing.T) {
	f := newFixture(t)
	f.limits.MaxWaiters = 3
	drawn := coverage{}
	for seed := range *modelSeeds {
		f.raw("FLUSHALL")
		f.tickets = 0
		g := newGenerator(seed)
		state := fsm.New()
		a := f.server("a")
		clusterClient := newModeClient()
		redisClient := newModeClient()

		var history []string
		for range 40 {
			f.advance(pick(g, 0, 0, step))
			batch := make([]any, 1+g.IntN(6))
			for i := range batch {
				batch[i] = g.request()
				drawn.add(batch[i])
				history = append(history, fmt.Sprintf("\n%s %s", f.now.Format("05.0"), format(batch[i])))
			}

			want := describe(clusterClient.learn(f.applyTo(state, clusterClient.fillIn(batch))))
			got := describe(redisClient.learn(a.do(redisClient.fillIn(batch)...)))
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: %v\ngot  %q\nwant %q", seed, history, got, want)
			}
			a.checkInvariants()
		}
	}

	for _, field := range slices.Sorted(maps.Keys(drawn)) {
		if !drawn[field] {
			t.Errorf("%s was never set; draw it in generator_test.go", field)
		}
	}
}

// walk visits the fields of a request, and those of the structs in it.
func walk(path string, value reflect.Value, visit func(path string, value reflect.Value)) {
	visit(path, value)
	value = reflect.Indirect(value)
	if value.Kind() != reflect.Struct {
		return
	}
	for field, fieldValue := range value.Fields() {
		if !slices.Contains(notCompared, field.Name) {
			walk(path+"."+field.Name, fieldValue, visit)
		}
	}
}

// format returns the type of a request, and the fields that are set.
func format(request any) string {
	text := reflect.TypeOf(request).Name()
	walk("", reflect.ValueOf(request), func(path string, value reflect.Value) {
		if !value.IsZero() && reflect.Indirect(value).Kind() != reflect.Struct {
			text += fmt.Sprintf(" %s=%v", path[1:], value)
		}
	})
	return text
}

// coverage records for each field of the requests, such as "Resize.Settings.Lease", whether it has ever been set.
type coverage map[string]bool

// notCompared lists the fields that the comparison leaves out.
var notCompared = []string{
	"Group", "HasGroup", "Groups", "GroupLimit", "GroupRate", "GroupBudget", // Redis mode has no groups
	"User", "Async", "GeneratedHolder", // the library never sees them
	"Cursor", "WithSlots", // cursors and slots differ between the modes
}

func (c coverage) add(request any) {
	walk(reflect.TypeOf(request).Name(), reflect.ValueOf(request), func(path string, value reflect.Value) {
		c[path] = c[path] || !value.IsZero()
	})
}

// modeClient remembers the numbers that one mode has handed out, because those of the other mode differ.
type modeClient struct {
	revision int64            // from the latest Inspect
	tokens   map[string]int64 // of each holder's latest grant
}

func newModeClient() *modeClient { return &modeClient{tokens: map[string]int64{}} }

// fillIn returns a copy of a batch in which the remembered numbers replace lastSeen.
func (c *modeClient) fillIn(batch []any) []any {
	filled := slices.Clone(batch)
	for i, request := range batch {
		switch r := request.(type) {
		case semaphore.Resize:
			r.IfRevision = replaceLastSeen(r.IfRevision, c.revision)
			filled[i] = r
		case semaphore.Pause:
			r.IfRevision = replaceLastSeen(r.IfRevision, c.revision)
			filled[i] = r
		case semaphore.Renew:
			r.Token = replaceLastSeen(r.Token, c.tokens[r.Holder])
			filled[i] = r
		case semaphore.Release:
			r.Token = replaceLastSeen(r.Token, c.tokens[r.Holder])
			filled[i] = r
		case semaphore.Check:
			r.Token = replaceLastSeen(r.Token, c.tokens[r.Holder])
			filled[i] = r
		}
	}
	return filled
}

func replaceLastSeen(drawn, seen int64) int64 {
	if drawn == lastSeen && seen != 0 {
		return seen
	}
	return drawn
}

// learn remembers the numbers in results, and returns results.
func (c *modeClient) learn(results []Result) []Result {
	for _, r := range results {
		switch value := r.Value.(type) {
		case *semaphore.Info:
			c.revision = value.Revision
		case *semaphore.Grant:
			c.tokens[value.Holder] = max(c.tokens[value.Holder], value.Token)
		}
	}
	return results
}

// applyTo executes a batch in cluster mode, with the tickets that the next call will have.
func (f *fixture) applyTo(state *fsm.State, batch []any) (results []Result) {
	var data []byte
	for _, request := range batch {
		data = fsm.AppendRequest(data, request.(semaphore.Request))
	}
	entry := fsm.NewEntry(fsm.NewestVersion, 1)
	entry.Connect("node", 1, time.Second)
	entry.Add(append(fsm.AppendBatch(nil, fsm.BatchHeader{Process: 1, First: f.tickets + 1, Requests: len(batch)}, f.limits, len(data)), data...))
	out, err := state.Apply(entry.Seal(fsm.Time(f.now.UnixMicro()), 0), 1, func(uint64) bool { return true })
	f.equal(err, nil)
	for _, reply := range out.Batches[0].Replies {
		results = append(results, Result{Reply: reply})
	}
	for _, event := range out.Events {
		if event.Reply.Err != semaphore.ErrNoSemaphore { // the library has one event for all waiters
			results = append(results, Result{Reply: event.Reply, Event: true, Ticket: event.Ticket.Number})
		}
	}
	return results
}

// describe formats results, followed by events, without tokens, revisions and slots, which may differ between the modes.
func describe(results []Result) []string {
	var replies, events []string
	for _, r := range results {
		switch value := r.Value.(type) {
		case Queued:
			r.Value = fsm.Queued{}
		case Deleted:
			continue
		case *semaphore.Grant:
			r.Value = []any{value.Holder, value.Lease, value.Reason, value.Replayed, value.Reissued, value.OperatorCapacity}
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
		text := tokens.ReplaceAllString(fmt.Sprintf("%d %+v %v %v %v %v", r.Ticket, r.Value, r.Err, roundUp(r.RetryAfter), r.WaitReason, r.LeaseReason), "")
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

	// SEM.INFO shows the CAPACITY of the first waiter, whereas the List follows it only when that waiter is granted.
	if info.CapacitySource == semaphore.CapacityFromOperator || info.Waiters == 0 {
		s.wantPermits(max(0, info.Capacity-held), held)
	}
	for _, row := range results[1].Value.(*semaphore.HolderPage).Rows {
		if taken[row.Slot] || row.Slot >= min(info.FencingRows, 5) {
			s.Fatalf("invalid slot in %+v", results[1].Value)
		}
		taken[row.Slot] = true
	}
}
