package upkeep

import (
	"context"
	"encoding/gob"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/mirror"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
	"github.com/semserver/semserver/semaphore"
)

func newRegistry(t *testing.T) (*redisd.Server, Registry) {
	r := redisd.Run(t)
	client := redis.NewClient(&redis.Options{Addr: r.Addr, ReadTimeout: -1})
	t.Cleanup(func() { client.Close() })
	layout, _ := script.NewLayout("sem:", false)
	return r, Registry{Client: client, Layout: layout}
}

func TestWalkEndsWhileNewNamesKeepComing(t *testing.T) {
	r, registry := newRegistry(t)
	created := 0
	create := func(count int) {
		for range count {
			created++
			registry.Client.ZAdd(t.Context(), "sem::registry", redis.Z{Score: float64(created), Member: created})
		}
	}
	const existing = walkBatch + 1
	create(existing)

	visited := 0
	for page, err := range registry.pages(t.Context()) {
		if err != nil || visited > existing {
			t.Fatalf("got the error %v after %d names of %v", err, visited, r.MustDo(t, "ZCARD", "sem::registry"))
		}
		visited += len(page.Keys)
		create(walkBatch)
	}
	if visited != existing {
		t.Errorf("the walk has visited %d semaphores, want the %d that existed when it began", visited, existing)
	}
}

type busyNames []string

func (b *busyNames) MarkBusy(name string) { *b = append(*b, name) }
func (b *busyNames) Suspect(string)       {}

func TestRawHoldersOfAllPermitsMakeASemaphoreBusy(t *testing.T) {
	r, registry := newRegistry(t)
	target, _ := conn.ParseURL(r.URL())
	client, err := conn.New(conn.Options{Target: target, Timeout: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var busy busyNames
	k := New(Config{Caller: script.Caller{Layout: registry.Layout}})
	k.Bind(client, nil, &busy)

	exists := script.State("\x01" + strings.Repeat("\x00", 200))
	r.MustDo(t, "ZADD", "sem:k:holders", time.Now().Add(time.Hour).Unix(), "in seconds")
	if _, err := k.probe(t.Context(), map[string]script.State{"k": exists, "unused": exists}); err != nil || fmt.Sprint(busy) != "[k]" {
		t.Errorf("got the busy semaphores %v and the error %v, want k", busy, err)
	}
}

func TestNameTellsTheServersDataFromAnother(t *testing.T) {
	r, registry := newRegistry(t)
	d := dataName{registry: registry, hasKeptWrites: func(context.Context) bool { return false }}
	for _, step := range []struct {
		what    string
		stored  int64 // 0 for none
		now     int64
		want    origin
		founded int64
	}{
		{"first start", 0, 100, emptied, 0},
		{"restart with the data", 100, 200, sameData, 0},
		{"flush", 0, 300, emptied, 0},
		{"a new server was first after a flush", 350, 400, sameData, 350},
		{"snapshot from before that flush", 100, 500, sameData, 350},
		{"snapshot from after it", 350, 600, sameData, 350},
		{"younger Redis that ran beside ours", 550, 700, otherData, 0},
		{"the first one again", 100, 800, otherData, 0},
	} {
		r.MustDo(t, "FLUSHDB")
		if step.stored != 0 {
			r.MustDo(t, "SET", "sem::birth", step.stored)
		}
		got, err := d.check(t.Context(), step.now, true)
		stored := registry.Client.Get(t.Context(), "sem::birth").Val()
		if err != nil || got != step.want || d.founded != step.founded || parseLineage(stored).name != d.current.name {
			t.Errorf("%s: got origin %d, the error %v and %+v, and Redis has the name %s", step.what, got, err, d, stored)
		}
	}
}

func TestRestoredSemaphoresGetTheirNameBack(t *testing.T) {
	r, registry := newRegistry(t)
	r.MustDo(t, "ZADD", "sem::registry", 1, "k")
	r.MustDo(t, "HSET", "sem:k:meta", script.StateField, "\x01"+strings.Repeat("\x00", 200))
	d := dataName{
		registry:      registry,
		hasRevision:   func(name string, _ int64) bool { return name == "k" },
		hasKeptWrites: func(context.Context) bool { return false },
		current:       lineage{name: 100},
		seenAt:        200,
	}
	got, err := d.check(t.Context(), 300, true)
	if stored := r.MustDo(t, "GET", "sem::birth"); got != sameData || err != nil || stored != "100 0" {
		t.Errorf("got origin %d and the error %v, and Redis has the name %v", got, err, stored)
	}
}

// A new server can find restored semaphores without a name, and name them just after a second flush has removed them.
func TestNameOfVanishedSemaphoresIsNoSignOfOtherData(t *testing.T) {
	r, registry := newRegistry(t)
	d := dataName{registry: registry, hasKeptWrites: func(context.Context) bool { return false }}
	now := time.Now().UnixMicro()
	for i, stored := range []lineage{{name: now - 100}, {name: now - 50, namelessUntil: now + 1}} {
		r.MustDo(t, "SET", "sem::birth", stored.String())
		if got, err := d.check(t.Context(), now+int64(i), true); got != sameData || err != nil {
			t.Fatalf("step %d: got origin %d and the error %v, want the same data", i, got, err)
		}
	}
}

func TestLaterServerKnowsTheEarlierNames(t *testing.T) {
	r, registry := newRegistry(t)
	earlier := dataName{registry: registry}
	later := dataName{registry: registry}
	for i, step := range []struct {
		server *dataName
		stored string // empty to keep the value
	}{{&earlier, "100"}, {&earlier, "250"}, {&later, ""}, {&later, "100"}} {
		if step.stored != "" {
			r.MustDo(t, "SET", "sem::birth", step.stored)
		}
		if got, err := step.server.check(t.Context(), int64(200+100*i), true); got != sameData || err != nil {
			t.Fatalf("step %d: got origin %d and the error %v, want the same data", i, got, err)
		}
	}
}

// A restore in a roll call asks no other server, and the roll call may be that of another master.
func TestLostKeyWaitsUntilTheRollCallsAreAnswered(t *testing.T) {
	k := New(Config{})
	k.mirror.Mark("k")
	k.unanswered = []rollCall{{}}
	if a := k.newAttempt(new(tally)); len(a.marked) != 0 {
		t.Errorf("during a roll call: got %v, want nothing to restore", a.marked)
	}

	k.unanswered = nil
	if a := k.newAttempt(new(tally)); a.marked["k"] != mirror.LostKey {
		t.Errorf("afterwards: got %v, want the lost key", a.marked)
	}
}

func TestRosterNoticesMissingMessages(t *testing.T) {
	var r roster
	var gaps []bool
	for _, number := range []uint64{1, 2, 4, 5} {
		_, hasGap := r.hear("peer", number, 0)
		gaps = append(gaps, hasGap)
	}
	if want := []bool{false, false, true, false}; !slices.Equal(gaps, want) {
		t.Errorf("got the gaps %v, want %v", gaps, want)
	}
}

func TestRosterOutlastsAnOutage(t *testing.T) {
	var r roster
	r.hear("peer", 1, 0)
	r.hearItself()
	r.advance(time.Hour)
	if len(r.ids()) != 1 || !r.hearsItself() {
		t.Fatalf("after an outage: got %+v, want the peer and the server's own echo", r)
	}

	for range timing.PeerSilence / timing.Beat {
		r.advance(timing.Beat)
	}
	if !r.isAlone() || r.hearsItself() {
		t.Errorf("after a silence while Redis answers: got %+v, want neither", r)
	}
}

func TestRosterCountsASilenceFromTheLastRollCall(t *testing.T) {
	var r roster
	r.hear("peer", 1, 0)
	for range 2 {
		r.hasJoined = true
		r.advance(timing.Beat) // that time has passed before the roll call
		for range timing.PeerSilence / timing.Beat {
			r.advance(timing.Beat)
		}
		if r.isAlone() {
			t.Fatalf("%+v has dropped the peer too soon", r)
		}
	}
	if hasGap := r.advance(timing.Beat); !hasGap || !r.isAlone() {
		t.Errorf("%+v keeps a dead peer", r)
	}
}

func TestRosterIsCompleteOnlyAfterListening(t *testing.T) {
	var r roster
	for _, when := range []string{"at the start", "after a silence"} {
		for range timing.PeerSilence / timing.Beat {
			r.hearItself()
			if r.isComplete() || r.allHaveAnswered(1) {
				t.Fatalf("%s: %+v is complete too soon", when, r)
			}
			r.advance(timing.Beat)
		}
		if !r.isComplete() || !r.allHaveAnswered(1) {
			t.Fatalf("%s: %+v is still incomplete", when, r)
		}

		for range timing.PeerSilence / timing.Beat {
			r.advance(timing.Beat)
		}
		if r.isComplete() {
			t.Fatalf("%s: %+v is complete without a subscription", when, r)
		}
	}
}

func TestSharerReportsEventsAndTheirLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		layout, _ := script.NewLayout("sem:", false)
		s := newSharer(Config{
			Caller:  script.Caller{ID: "self", Layout: layout},
			Expired: func(semaphore.Expiry) { t.Error("the expiry of another server is logged") },
			Applied: func(at time.Time, expired []semaphore.Expiry, _ []semaphore.Change) {
				got = append(got, fmt.Sprint(expired[0].Holder, at.UnixMicro()))
			},
			Missed: func() { got = append(got, "missed") },
		}, nil, new(mirror.Mirror), make(chan struct{}, 1))
		receive := func(what, sender string, m message, want ...string) {
			t.Helper()
			got = nil
			payload, _ := m.encode(sender)
			s.receive(string(payload))
			if !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", what, got, want)
			}
		}

		events := []event{{Stamp: 7, Expiry: &semaphore.Expiry{Holder: "h"}}, {}} // a later release may have other fields
		receive("an older server", "a", message{Number: 50})
		receive("an event", "a", message{Number: 51, Events: events}, "h7")
		receive("the server's own event", "self", message{Number: 1, Events: events})
		receive("too many events", "a", message{Number: 52, OmittedEvents: 1}, "missed")
		receive("a gap before the last message", "a", message{Number: 54, IsLeaving: true}, "missed")
		time.Sleep(time.Minute)
		receive("a new server", "b", message{Number: 1})
		receive("a server that was not heard so far", "c", message{Number: 2}, "missed")
	})
}

func TestRosterReportsSilence(t *testing.T) {
	for name, test := range map[string]struct{ hearsItself, hearsPeer, want bool }{
		"all is heard":    {true, true, false},
		"the peer dies":   {true, false, true},
		"no subscription": {false, true, true},
	} {
		var r roster
		r.hear("peer", 1, 0)
		hasGap := false
		for range 2 * timing.PeerSilence / timing.Beat {
			hasGap = r.advance(timing.Beat) || hasGap
			if test.hearsItself {
				r.hearItself()
			}
			if test.hearsPeer {
				r.hear("peer", 1, 0)
			}
		}
		if hasGap != test.want {
			t.Errorf("%s: got the gap %v", name, hasGap)
		}
	}
}

func sampleMessage() message {
	expiry := semaphore.Expiry{Key: "k", Holder: "\xff", Token: 1, Permits: 2, Held: 3, Label: "l", Reason: semaphore.LeaseMaxHold, Deleted: true}
	settings := semaphore.Settings{Lease: semaphore.Some(time.Second), Rate: semaphore.NewRate(1, time.Minute, 2)}
	setup := semaphore.Setup{Capacity: semaphore.SomeInt(4), Settings: settings}
	return message{
		Data:   1,
		Number: 2,
		Journals: []namedJournal{{Name: "k", Journal: script.Journal{
			Stamp: 3, Before: "before", After: "after", Horizon: script.Horizon{Stamp: 4, Token: 5}, Unaccounted: true,
			Sightings: []script.Sighting{{Stamp: 6, Token: 7, Slot: 8, Member: "m", Record: strings.Repeat("r", 64)}},
		}}},
		Events: []event{
			{Expiry: &expiry},
			{Change: &semaphore.Change{Kind: semaphore.ChangeCapacityAwaited, Key: "k", User: "u", Before: setup, After: setup, Paused: 9, Grant: expiry}},
		},
		OmittedEvents: 10,
		HasJoined:     true,
		IsLeaving:     true,
		Question:      question{Number: 11, Names: []string{"k"}},
		Answers:       map[string]uint64{"b": 12},
	}
}

// Never change the sample, because servers of that release may be running beside this one.
func TestMessageOfFirstReleaseIsReadable(t *testing.T) {
	payload, err := os.ReadFile("testdata/message-0.1")
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeMessage(strings.TrimPrefix(string(payload), "a "))
	if err != nil || !reflect.DeepEqual(got, sampleMessage()) {
		t.Errorf("got %+v and the error %v\nwant %+v", got, err, sampleMessage())
	}
}

func TestMessageOfALaterReleaseIsReadable(t *testing.T) {
	type laterJournal struct{ Name, Novelty string }
	later := struct {
		Novelty  map[string][]int
		Data     int64
		Journals []laterJournal
	}{map[string][]int{"a": {1}}, 7, []laterJournal{{"k", "new"}}}
	var encoded strings.Builder
	gob.NewEncoder(&encoded).Encode(later)

	got, err := decodeMessage(encoded.String())
	if want := (message{Data: 7, Journals: []namedJournal{{Name: "k"}}}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and the error %v, want %+v", got, err, want)
	}
}

func TestBadMessageIsRejected(t *testing.T) {
	m := sampleMessage()
	m.Journals[0].Journal.Sightings[0].Slot = -1
	withBadSlot, _ := m.encode("")
	for _, encoded := range []string{"", "hello", string(withBadSlot[1:]), string(withBadSlot[1:100])} {
		if _, err := decodeMessage(encoded); err == nil {
			t.Errorf("%.20q is accepted", encoded)
		}
	}
}

func TestLargeMessageIsSplitAndAnswersLast(t *testing.T) {
	m := sampleMessage()
	m.Journals = slices.Repeat(m.Journals, 10_000)
	parts := m.split()

	journals := 0
	for i, part := range parts {
		payload, _ := part.encode("a")
		journals += len(part.Journals)
		if len(payload) > 2*maxMessageBytes || part.Data != m.Data || (part.Answers != nil) != (i == len(parts)-1) {
			t.Errorf("part %d has %d bytes, the data %d and the answers %v", i, len(payload), part.Data, part.Answers)
		}
	}
	if journals != len(m.Journals) {
		t.Errorf("got %d journals, want %d", journals, len(m.Journals))
	}
}
