package redisbackend

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/redisbackend/internal/timing"
	"github.com/semserver/semserver/semaphore"
)

var (
	modelLosses = flag.Int64("losses", 0, "let Redis lose data this often in the model test; the default is once in each way")
	modelSeed   = flag.Uint64("seed", 1, "of the model test")
)

// TestLossesAgainstModel sends random requests to three servers, and lets Redis lose data in between. Each reply must be
// that of a model that never loses anything. The model has no timing, so the requests are sent one at a time.
func TestLossesAgainstModel(t *testing.T) {
	t.Parallel()
	scenarios := lossScenarios()
	wanted := max(*modelLosses, int64(len(scenarios)))
	lanes := min(4+wanted/100, 32)

	var started atomic.Int64
	for lane := range uint64(lanes) {
		t.Run(fmt.Sprint("lane ", lane), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, rand.New(rand.NewPCG(*modelSeed, lane)))
			for n := started.Add(1); n <= wanted; n = started.Add(1) {
				s := scenarios[n%int64(len(scenarios))]
				w.history = append(w.history, "-- "+s.name)
				s.run(w)
				w.compareAll()
			}
		})
	}
}

type lossScenario struct {
	name string
	run  func(*world)
}

func lossScenarios() []lossScenario {
	scenarios := []lossScenario{
		{"lost keys", (*world).loseKeys},
		{"another Redis", (*world).visitAnotherRedis},
		{"flushes for seconds, one server late", func(w *world) { w.withLateServer((*world).flushForSeconds) }},
	}
	for _, loss := range []lossScenario{
		{"flush", func(w *world) { w.redis.MustDo(w, "FLUSHDB") }},
		{"empty restart", func(w *world) { w.must(w.redis.RestartEmpty()) }},
		{"old snapshot", func(w *world) { w.must(w.redis.Restart()) }},
		{"crash during a restore", (*world).crashDuringRestore},
	} {
		for _, servers := range []struct {
			name string
			run  func(w *world, lose func(*world))
		}{
			{"all servers present", func(w *world, lose func(*world)) { lose(w) }},
			{"one server late", (*world).withLateServer},
			{"one server dead", (*world).withDeadServer},
		} {
			scenarios = append(scenarios, lossScenario{loss.name + ", " + servers.name, func(w *world) {
				w.sendRandom(20)
				w.redis.MustDo(w, "SAVE")
				w.sendRandom(w.random.IntN(40))
				servers.run(w, loss.run)
			}})
		}
	}
	return scenarios
}

// A world is a Redis with three servers, and the model of its semaphores.
type world struct {
	*testing.T
	random  *rand.Rand
	redis   *redisd.Server
	other   *redisd.Server // of another application
	links   [3]*proxy.Proxy
	servers [3]*Engine

	model   map[string]*modelSemaphore
	history []string
	log     testutil.LogBuffer // of all servers
}

const (
	modelSemaphores = 8
	clientsCapacity = 3
)

type modelSemaphore struct {
	capacity  int64 // 0 unless an operator has set one
	isPaused  bool
	lastToken int64
	holders   map[string]modelGrant
}

type modelGrant struct {
	token int64
	slots []int64
	days  int64 // of its lease
}

func newWorld(t *testing.T, random *rand.Rand) *world {
	w := &world{T: t, random: random, redis: runNamedRedis(t), other: redisd.Run(t), model: map[string]*modelSemaphore{}}
	w.other.MustDo(t, "SET", "sem::birth", 2)
	owner := open(t, w.other.URL())
	for i := range modelSemaphores {
		w.model[fmt.Sprint(i)] = &modelSemaphore{holders: map[string]modelGrant{}}
		one(owner, semaphore.Create{Key: fmt.Sprint(i), Capacity: 99})
	}
	owner.Close()

	for i := range w.links {
		link, err := proxy.Start(w.redis.Addr)
		w.must(err)
		t.Cleanup(func() { link.Close() })
		w.links[i] = link
		w.start(i)
	}
	return w
}

// start starts a server whose walks are too rare to make up for anything.
func (w *world) start(i int) {
	w.servers[i] = open(w.T, "redis://"+w.links[i].Addr, func(c *Config) {
		c.ReconcileEvery = time.Hour
		c.Logger = slog.New(slog.NewTextHandler(&w.log, nil)).With("server", i)
	})
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) expect(what string, got, want any) {
	w.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		w.Fatalf("%s differs from the model:\ngot  %v\nwant %v\nafter\n%s", what, got, want, w.recentHistory())
	}
}

func (w *world) recentHistory() string {
	log := strings.Split(w.log.String(), "\n")
	return strings.Join(slices.Concat(w.history[max(0, len(w.history)-120):], log[max(0, len(log)-30):]), "\n")
}

// flushAndCheck flushes Redis, and lets the servers notice it at once.
func (w *world) flushAndCheck() {
	w.redis.MustDo(w, "FLUSHDB")
	for _, server := range w.servers {
		server.client.CheckNow()
	}
}

// flushForSeconds starts one roll call after another, for longer than a live server can be silent.
func (w *world) flushForSeconds() {
	for end := time.Now().Add(timing.PeerSilence + timing.Beat); time.Now().Before(end); {
		time.Sleep(timing.Beat / 2)
		w.flushAndCheck()
	}
}

func (w *world) crashDuringRestore() {
	w.flushAndCheck()

	// Save as soon as the first semaphores are back.
	back := 1 + w.random.Int64N(modelSemaphores/2)
	for end := time.Now().Add(time.Second); time.Now().Before(end); {
		if w.redis.MustDo(w, "ZCARD", "sem::registry").(int64) >= back {
			break
		}
	}
	w.redis.MustDo(w, "SAVE")
	w.must(w.redis.Restart())
}

// withLateServer cuts a server off right after its last changes, so that the others are unlikely to know them.
func (w *world) withLateServer(lose func(*world)) {
	late := w.random.IntN(len(w.servers))
	for range 10 {
		w.send(late)
	}
	w.links[late].Shut()
	lose(w)
	returns := time.AfterFunc(700*time.Millisecond, w.links[late].Restore)
	defer returns.Stop()

	w.compareAt((late + 1) % len(w.servers))
	w.links[late].Restore()
	w.awaitSameCopies()
}

// withDeadServer kills a server that the others have heard, and replaces it after the loss.
func (w *world) withDeadServer(lose func(*world)) {
	dead := w.random.IntN(len(w.servers))
	for range 10 {
		w.send(dead)
	}

	// The others get its messages in order, and the size of this grant shows when they have the last one.
	label := strings.Repeat("x", 111)
	last := semaphore.Acquire{Key: "last", Holder: "h", Permits: 1, Lease: time.Hour, Create: true, Capacity: 1, Label: label}
	w.must(w.ask(dead, last).Err)
	w.awaitSameCopies()
	w.links[dead].Shut()
	w.servers[dead].Halt()
	w.servers[dead].Close()
	lose(w)

	survivor := (dead + 1) % len(w.servers)
	w.compareAt(survivor)
	w.expect("the release of the last grant", w.ask(survivor, semaphore.Release{Key: "last", Holder: "h"}).Value, 1)
	w.links[dead].Restore()
	w.start(dead)
}

func (w *world) awaitSameCopies() {
	testutil.Await(w, func() error {
		sizes := [...]int64{w.servers[0].UsedMemory(), w.servers[1].UsedMemory(), w.servers[2].UsedMemory()}
		if sizes[0] != sizes[1] || sizes[1] != sizes[2] {
			return fmt.Errorf("the copies have the sizes %v after\n%s", sizes, w.recentHistory())
		}
		return nil
	})
}

func (w *world) loseKeys() {
	w.sendRandom(40)
	command := []any{"DEL"}
	for name := range w.model {
		for _, key := range []string{"meta", "holders", "grants", "slots", "capacities", "leases"} {
			if w.random.IntN(3) == 0 {
				command = append(command, "sem:"+name+":"+key)
			}
		}
	}
	w.history = append(w.history, fmt.Sprint(command))
	w.redis.MustDo(w, append(command, "none")...)
}

// visitAnotherRedis lets the address of a server lead elsewhere for a while.
func (w *world) visitAnotherRedis() {
	w.sendRandom(40)
	const describe = `
		local found = {}
		for _, name in ipairs(redis.call('ZRANGE', 'sem::registry', 0, -1)) do
			table.insert(found, {name, redis.call('HGET', 'sem:' .. name .. ':meta', 'capacity'), redis.call('ZCARD', 'sem:' .. name .. ':holders')})
		end
		return found`
	before := w.other.MustDo(w, "EVAL", describe, 0)

	visitor := w.random.IntN(len(w.servers))
	for _, target := range []*redisd.Server{w.other, w.redis} {
		w.links[visitor].SetTargets(target.Addr)
		w.links[visitor].Break()
		w.ask(visitor, semaphore.Inspect{Key: "0"})
		w.servers[visitor].keeper.AwaitRestore(w.Context())
		w.expect("the other Redis", w.other.MustDo(w, "EVAL", describe, 0), before)
	}
	testutil.Await(w, w.servers[visitor].Ready)
}

// ask repeats a request until a server answers it.
func (w *world) ask(server int, request semaphore.Request) (reply semaphore.Reply) {
	w.Helper()
	testutil.Await(w, func() error {
		reply = one(w.servers[server], request)
		if errors.Is(reply.Err, &semaphore.Error{Code: semaphore.CodeDown}) {
			return reply.Err
		}
		return nil
	})
	return reply
}

func (w *world) sendRandom(count int) {
	for range count {
		w.send(w.random.IntN(len(w.servers)))
	}
}

// send sends a random request, and checks the reply.
func (w *world) send(server int) {
	name := fmt.Sprint(w.random.IntN(modelSemaphores))
	s := w.model[name]
	holder := fmt.Sprint("h", w.random.IntN(5))
	held, isHolder := s.holders[holder]
	days := 1 + w.random.Int64N(3)
	lease := time.Duration(days) * 24 * time.Hour
	do := func(request semaphore.Request) semaphore.Reply {
		reply := w.ask(server, request)
		w.history = append(w.history, fmt.Sprintf("server %d: %T of %s, %s: %+v %v", server, request, name, holder, reply.Value, reply.Err))
		return reply
	}

	switch n := w.random.IntN(20); {
	case n == 0:
		do(semaphore.Delete{Key: name, Force: true})
		*s = modelSemaphore{lastToken: s.lastToken, holders: map[string]modelGrant{}}
	case n == 1:
		s.capacity = 2 + w.random.Int64N(4)
		do(semaphore.Create{Key: name, Capacity: s.capacity, IfAbsent: true})
		w.must(do(semaphore.Resize{Key: name, Capacity: semaphore.SomeInt(s.capacity)}).Err)
	case n == 2 && s.capacity > 0:
		s.isPaused = !s.isPaused
		w.must(do(semaphore.Pause{Key: name, Duration: map[bool]time.Duration{true: time.Hour}[s.isPaused]}).Err)
	case isHolder && n < 14:
		w.expect("a release", do(semaphore.Release{Key: name, Holder: holder, Token: held.token}).Value, 1)
		delete(s.holders, holder)
	case isHolder:
		time.Sleep(time.Millisecond) // Redis cannot order what happens to a lease within one
		w.expect("a renewal", do(semaphore.Renew{Key: name, Holder: holder, Token: held.token, Lease: lease}).Value, lease.Milliseconds())
		held.days = days
		s.holders[holder] = held
	default:
		permits := 1 + w.random.Int64N(2)
		reply := do(semaphore.Acquire{Key: name, Holder: holder, Permits: permits, Lease: lease, Create: true, Capacity: clientsCapacity})
		w.must(reply.Err)
		grant, isGranted := reply.Value.(*semaphore.Grant)
		slots := s.freeSlots(permits)
		w.expect("whether an acquire is granted", isGranted, slots != nil)
		if isGranted {
			w.expect("a grant", []any{expand(grant.Slots), grant.Token > s.lastToken}, []any{slots, true})
			s.lastToken = grant.Token
			s.holders[holder] = modelGrant{token: grant.Token, slots: slots, days: days}
		}
	}
}

// freeSlots returns the slots that a request gets, or nil if it is refused.
func (s *modelSemaphore) freeSlots(permits int64) (slots []int64) {
	var used []int64
	for _, g := range s.holders {
		used = append(used, g.slots...)
	}
	if s.isPaused || int64(len(used))+permits > cmp.Or(s.capacity, clientsCapacity) {
		return nil
	}
	for slot := int64(0); int64(len(slots)) < permits; slot++ {
		if !slices.Contains(used, slot) {
			slots = append(slots, slot)
		}
	}
	return slots
}

func expand(ranges []semaphore.Range) (slots []int64) {
	for _, r := range ranges {
		for slot := r.First; slot <= r.Last; slot++ {
			slots = append(slots, slot)
		}
	}
	return slots
}

// compareAll also waits until all servers have joined the roll call, so that the next request gets a certain reply.
func (w *world) compareAll() {
	for _, server := range w.random.Perm(len(w.servers)) {
		w.compareAt(server)
	}
}

func (w *world) compareAt(server int) {
	for _, name := range slices.Sorted(maps.Keys(w.model)) {
		s := w.model[name]
		holders := map[string]modelGrant{}
		if page, exists := w.ask(server, semaphore.Holders{Key: name, Count: 100, WithSlots: true}).Value.(*semaphore.HolderPage); exists {
			for _, row := range page.Rows {
				days := int64(row.Remaining.Round(24*time.Hour) / (24 * time.Hour))
				holders[row.Holder] = modelGrant{token: row.Token, slots: expand(row.Slots), days: days}
			}
		}
		w.expect("the holders of "+name, holders, s.holders)

		var settings modelSemaphore
		if info, exists := w.ask(server, semaphore.Inspect{Key: name}).Value.(*semaphore.Info); exists {
			settings.isPaused = info.Paused > 0
			if info.CapacitySource != semaphore.CapacityFromClients {
				settings.capacity = info.Capacity
			}
		}
		w.expect("the capacity and pause of "+name, []any{settings.capacity, settings.isPaused}, []any{s.capacity, s.isPaused})
	}
}
