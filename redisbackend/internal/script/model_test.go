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

// inspection shows the whole state of the semaphore.
var inspection = []any{
	semaphore.Inspect{Key: "k"},
	semaphore.Holders{Key: "k", Count: 100, WithSlots: true},
	semaphore.Waiters{Key: "k", Count: 100},
}

// TestAgreesWithClusterMode sends random batches to the library and to the state machine of cluster mode, and compares
// all results and events, and the state after each batch. It fails if a request has a field that was never drawn, such
// as a new setting.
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
		neighbor := f.server("a")
		neighbor.session = neighbor.caller.NewSession("neighbor")
		clusterClient := newModeClient()
		redisClient := newModeClient()
		withSlots := !g.clockRuns // Redis mode may free the slot of an expired lease later

		var history []string
		g.beforeReset = g.byClients && g.oneIn(2)
		for round := range 40 {
			if g.clockRuns {
				f.advance(pick(g, 0, 0, step))
			}

			// The library's variables outlive a call, but another semaphore must not notice that.
			if g.oneIn(3) {
				tickets := f.tickets
				neighbor.do(g.batch()...)
				f.tickets = tickets // cluster mode needs consecutive tickets
			}

			batch := g.batch()
			if g.beforeReset && round < 10 {
				batch = slices.Insert(batch, 0, any(semaphore.Create{Key: "k", Capacity: g.capacity(), IfAbsent: true}))
			} else if g.beforeReset {
				batch = append(batch, semaphore.Resize{Key: "k", Reset: true, Settings: pick(g, semaphore.Settings{}, g.settings())})
				g.beforeReset = false
			}
			for _, request := range batch {
				drawn.add(request)
				history = append(history, fmt.Sprintf("\n%s %s", f.now.Format("05.0"), format(request)))
			}

			var got, want []string
			for _, requests := range [][]any{batch, inspection} {
				want = append(want, clusterClient.describe(f.applyTo(state, clusterClient.fillIn(requests)), withSlots)...)
				results := a.do(redisClient.fillIn(requests)...)
				a.checkTokens(results)
				got = append(got, redisClient.describe(a.reply, withSlots)...)
			}
			expiries := clusterClient.takeExpiries()
			want = append(want, expiries...)
			got = append(got, redisClient.takeExpiries()...)

			// Redis mode ends all expired grants before it serves a waiter. So the clients' capacity can take other steps.
			withCapacity := len(expiries) == 0
			want = append(want, clusterClient.takeChanges(withCapacity)...)
			got = append(got, redisClient.takeChanges(withCapacity)...)
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: %v\ngot  %q\nwant %q", seed, history, got, want)
			}
			a.checkInvariants(a.reply.Results)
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
		fieldPath := path + "." + field.Name
		if !slices.Contains(notCompared, field.Name) && !slices.Contains(notCompared, fieldPath) {
			walk(fieldPath, fieldValue, visit)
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
	"Group", "HasGroup", "Groups", "OnlyGroups", "GroupLimit", "GroupRate", "GroupBudget", // Redis mode has no groups
	"User", "Async", "GeneratedHolder", // the library never sees them
	"Cursor",         // cursors differ between the modes
	"Holders.Holder", // a hint, so the modes may return different rows; the transcripts check the reply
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
	tickets  map[int64]int64  // for each token, the first request that got it; that is the same in both modes
	expiries []semaphore.Expiry
	changes  []semaphore.Change
}

func newModeClient() *modeClient {
	return &modeClient{tokens: map[string]int64{}, tickets: map[int64]int64{}}
}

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

// learn remembers the tokens in results.
func (c *modeClient) learn(results []Result) {
	for _, r := range results {
		if g, granted := r.Value.(*semaphore.Grant); granted && !g.Replayed {
			c.tokens[g.Holder] = max(c.tokens[g.Holder], g.Token)
			c.tickets[g.Token] = int64(g.Ticket.Number)
		}
	}
}

// applyTo executes a batch in cluster mode, with the tickets that the next call will have.
func (f *fixture) applyTo(state *fsm.State, batch []any) *Reply {
	var data []byte
	for _, request := range batch {
		data = fsm.AppendRequest(data, request.(semaphore.Request))
	}
	entry := fsm.NewEntry(fsm.NewestVersion, 1)
	entry.Connect("node", 1, time.Second)
	entry.Add(append(fsm.AppendBatch(nil, fsm.BatchHeader{Process: 1, First: f.tickets + 1, Requests: len(batch)}, f.limits, len(data)), data...))
	out, err := state.Apply(entry.Seal(fsm.Time(f.now.UnixMicro()), 0), 1, func(uint64) bool { return true })
	f.equal(err, nil)
	var results []Result
	for _, reply := range out.Batches[0].Replies {
		results = append(results, Result{Reply: reply})
	}
	for _, event := range out.Events {
		if event.Reply.Err != semaphore.ErrNoSemaphore { // the library has one event for all waiters
			results = append(results, Result{Reply: event.Reply, Event: true, Ticket: event.Ticket.Number})
		}
	}
	return &Reply{Results: results, Expired: out.Expired, Changes: out.Changes}
}

// describe formats results, followed by events. Tokens and revisions differ between the modes, so it shows the ticket
// that got a token, and only whether a revision is new.
func (c *modeClient) describe(reply *Reply, withSlots bool) []string {
	c.learn(reply.Results)
	c.expiries = append(c.expiries, reply.Expired...)
	c.changes = append(c.changes, reply.Changes...)

	var replies, events []string
	for _, r := range reply.Results {
		var slots any
		switch value := r.Value.(type) {
		case Queued:
			r.Value = fsm.Queued{}
		case Deleted:
			continue
		case *semaphore.Grant:
			r.Value = []any{value.Holder, c.tickets[value.Token], value.Lease, value.Reason, value.Replayed, value.Reissued, value.OperatorCapacity}
			slots = value.Slots
		case *semaphore.Info:
			info := *value
			info.LastToken, info.FencingRows, info.Groups = 0, 0, 0
			info.MinToken = 0
			info.WaitsEnded = 0
			info.Revision = 0
			info.NextStart = roundUp(info.NextStart)
			r.Value = []any{info, value.Revision != c.revision}
			slots = value.FencingRows
			c.revision = value.Revision
		case *semaphore.HolderPage:
			rows := slices.Clone(value.Rows)
			for i := range rows {
				rows[i].Token = c.tickets[rows[i].Token]
				if !withSlots {
					rows[i].Slot = 0
					rows[i].Slots = nil
				}
			}
			r.Value = []any{rows, value.Next > 0}
		case *semaphore.WaiterPage:
			r.Value = []any{value.Rows, value.Next > 0}
		}
		text := fmt.Sprintf("%d %+v %v %v %v %v", r.Ticket, r.Value, r.Err, roundUp(r.RetryAfter), r.WaitReason, r.LeaseReason)
		text = tokens.ReplaceAllString(text, "")
		if r.Released != nil {
			text += fmt.Sprint(" ", c.tickets[r.Released.Token], r.Released.Label)
		}
		if withSlots {
			text += fmt.Sprint(" ", slots)
		}
		if r.Event {
			events = append(events, text)
		} else {
			replies = append(replies, text)
		}
	}
	slices.Sort(events)
	return append(replies, events...)
}

// takeExpiries formats the leases that have ended since the last call. Redis mode may report one a call later.
func (c *modeClient) takeExpiries() []string {
	var texts []string
	for _, e := range c.expiries {
		texts = append(texts, fmt.Sprint(e.Holder, c.tickets[e.Token], e.Permits, e.Held, e.Label, e.Reason, e.Deleted))
	}
	c.expiries = nil
	slices.Sort(texts)
	return texts
}

// takeChanges formats the changes since the last call. Of those of the clients' capacity, it has only the ones by which a
// holder has lowered it, and only with withCapacity.
func (c *modeClient) takeChanges(withCapacity bool) []string {
	var texts []string
	for _, change := range c.changes {
		grant := change.Grant
		isLowered := grant.Holder != "" && change.After.Capacity.Value < change.Before.Capacity.Value
		if change.Kind == semaphore.ChangeCapacity && (!withCapacity || !isLowered) {
			continue
		}
		texts = append(texts, fmt.Sprint(change.Kind, change.Before, change.After, roundUp(change.Paused),
			grant.Holder, grant.Label, grant.Permits, grant.Held))
	}
	c.changes = nil
	return texts
}

// roundUp rounds a delay to the milliseconds that clients see.
func roundUp(d time.Duration) time.Duration {
	return (d + time.Millisecond - 1).Truncate(time.Millisecond)
}

var tokens = regexp.MustCompile(`token \d+`)

// checkTokens checks that each new token exceeds all earlier ones, and what SEM.INFO says about them.
func (s *server) checkTokens(results []Result) {
	for _, r := range results {
		switch value := r.Value.(type) {
		case *semaphore.Grant:
			if !value.Replayed && value.Token <= s.tokenFloor {
				s.Fatalf("got %+v, want a token above %d", value, s.tokenFloor)
			}
			s.tokenFloor = max(s.tokenFloor, value.Token)
		case *semaphore.Info:
			if value.MinToken < s.tokenFloor {
				s.Fatalf("got the minimum token %d, want at least %d", value.MinToken, s.tokenFloor)
			}
			s.tokenFloor = value.MinToken
		}
	}
}

// checkInvariants checks the keys against the results of an inspection, and that holders have distinct slots.
func (s *server) checkInvariants(results []Result) {
	s.checkKeys()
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

	var queue []string
	for _, row := range results[2].Value.(*semaphore.WaiterPage).Rows {
		queue = append(queue, row.Holder)
	}
	s.wantQueue(queue...)
}
