package rawclients

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// graceHook is a hook of the replenisher's Redis client. It acts at fixed points of the grace period, however slow the
// machine is. Each point is a command, such as "zcard 1" for the first ZCARD, and its action follows that command.
type graceHook struct {
	actions map[string]func() // those that have not run yet
	seen    map[string]int
}

const (
	beforeFirstCount = "watch 1"
	early            = "zcard 1"
	inSecondHalf     = "zcard 7"
	late             = "zcard 10"
	afterLastCount   = "zcard 11"
)

func (graceHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (graceHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (g graceHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		err := next(ctx, command)

		g.seen[command.Name()]++
		point := fmt.Sprint(command.Name(), " ", g.seen[command.Name()])
		if action, ok := g.actions[point]; ok {
			delete(g.actions, point)
			action()
		}
		return err
	}
}

// directWorkers makes each call itself. The library must have a gate that a silence does not close.
type directWorkers struct {
	Workers
	t       *testing.T
	caller  script.Caller
	client  *redis.Client
	number  uint64
	waiting bool
}

func (w *directWorkers) Prepare(_ string, call *script.Call) error {
	w.number++
	call.Number = w.number
	call.Deadline = math.MaxInt64
	call.Watermark = "watermark"
	return nil
}

func (w *directWorkers) Follow(string, *script.Reply) {}

func (w *directWorkers) do(request semaphore.Request) {
	call := &script.Call{Ops: []*script.Op{{Request: request, Ticket: w.number + 1}}}
	if w.waiting {
		call.Acknowledged = w.number
	}
	w.Prepare("k", call)
	texts, err := w.client.Do(w.t.Context(), w.caller.NewSession("k").Command(call)...).StringSlice()
	if err != nil {
		w.t.Fatal(err)
	}
	reply, err := script.ParseReply(texts, call.Ops)
	if err != nil || len(reply.Results) == 0 || reply.Results[0].Err != nil {
		w.t.Fatalf("%+v: got %+v and the error %v", request, reply, err)
	}
	if _, isQueued := reply.Results[0].Value.(script.Queued); isQueued {
		w.waiting = true
	}
}

// leak is a semaphore k with capacity 3 and no free permit. "ours" holds one permit, and the raw client "raw"
// another. A second raw client has popped the last permit, and has not sent its ZADD.
type leak struct {
	*directWorkers
	ctx   context.Context // of the replenisher
	redis *redisd.Server
}

func newLeak(t *testing.T) *leak {
	r := redisd.Run(t)
	layout, _ := script.NewLayout("sem:", false)
	caller := script.Caller{ID: "a", Library: script.NewLibrary(), Layout: layout, Limits: semaphore.DefaultLimits(), ReplyTTL: time.Hour}
	r.MustDo(t, "FUNCTION", "LOAD", strings.Replace(caller.Library.Source, "      end_silence(known)\n", "", 1))
	s := &leak{directWorkers: &directWorkers{t: t, caller: caller, client: dial(t, r)}, ctx: t.Context(), redis: r}

	s.do(semaphore.Create{Key: "k", Capacity: 3})
	s.acquire("ours", 1)
	r.MustDo(t, "RPOP", "sem:k:permits", 2)
	s.zadd("raw")
	return s
}

func dial(t *testing.T, r *redisd.Server) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: r.Addr, ReadTimeout: -1})
	t.Cleanup(func() { client.Close() })
	return client
}

func (s *leak) replenisher(client *redis.Client) *Replenisher {
	return NewReplenisher(s.ctx, Config{Caller: s.caller, Client: client, Workers: s, Grace: 100 * time.Millisecond})
}

// acquire returns as soon as the holder has its permits or is in the queue.
func (s *leak) acquire(holder string, permits int64) {
	s.do(semaphore.Acquire{Key: "k", Holder: holder, Permits: permits, Lease: time.Hour, Wait: time.Hour})
}

func (s *leak) release(holder string) { s.do(semaphore.Release{Key: "k", Holder: holder}) }

func (s *leak) renew() { s.do(semaphore.Renew{Key: "k", Holder: "ours", Lease: 2 * time.Hour}) }

func (s *leak) zadd(holder string) {
	s.redis.MustDo(s.t, "ZADD", "sem:k:holders", time.Now().Add(time.Hour).UnixMilli(), holder)
}

// zrem is the first half of a release in two commands.
func (s *leak) zrem(holder string) { s.redis.MustDo(s.t, "ZREM", "sem:k:holders", holder) }

// replenish runs one grace period with the actions, and checks how many permits it has added.
func (s *leak) replenish(want int64, actions map[string]func()) {
	s.t.Helper()
	client := dial(s.t, s.redis)
	client.AddHook(graceHook{actions: actions, seen: map[string]int{}})
	planned := len(actions)

	got, err := s.replenisher(client).replenishIfQuiet(s.ctx, "k")
	if err != nil && !errors.Is(err, errInUse) && s.ctx.Err() == nil {
		s.t.Fatal(err)
	}
	if got != want {
		s.t.Errorf("added %v permits, want %v", got, want)
	}
	if len(actions) == planned {
		s.t.Error("no action has run")
	}
}

func TestReplenisherReplacesALostPermit(t *testing.T) {
	t.Parallel()
	t.Run("beside renewals", func(t *testing.T) {
		s := newLeak(t)
		s.replenish(1, map[string]func(){early: s.renew, inSecondHalf: s.renew})
	})

	t.Run("while permits go straight to waiters", func(t *testing.T) {
		s := newLeak(t)
		s.acquire("first", 1)
		s.acquire("second", 1)
		s.replenish(1, map[string]func(){
			early:        func() { s.release("ours") },
			inSecondHalf: func() { s.release("first") },
		})
	})
}

func TestReplenisherInventsNoPermit(t *testing.T) {
	t.Parallel()
	t.Run("if a permit has passed through the List", func(t *testing.T) {
		s := newLeak(t)
		s.zadd("slow")
		s.replenish(0, map[string]func(){beforeFirstCount: func() {
			s.release("ours")
			s.redis.MustDo(t, "RPOP", "sem:k:permits")
		}})
	})

	t.Run("for a client that stalls after its ZREM", func(t *testing.T) {
		s := newLeak(t)
		s.zadd("slow")
		s.replenish(0, map[string]func(){early: func() { s.zrem("raw") }})
	})

	t.Run("if a slow ZADD hides a later ZREM", func(t *testing.T) {
		s := newLeak(t)
		s.replenish(0, map[string]func(){
			inSecondHalf: func() { s.zadd("slow") },
			late:         func() { s.zrem("raw") },
		})
	})

	t.Run("for a ZREM after the last count", func(t *testing.T) {
		s := newLeak(t)
		s.zadd("slow")
		s.replenish(0, map[string]func(){afterLastCount: func() { s.zrem("raw") }})
	})

	t.Run("if a higher capacity hides a ZREM", func(t *testing.T) {
		s := newLeak(t)
		s.zadd("slow")
		s.acquire("waiter", 1)
		s.replenish(0, map[string]func(){inSecondHalf: func() {
			s.do(semaphore.Resize{Key: "k", Capacity: semaphore.SomeInt(4)})
			s.zrem("raw")
		}})
	})

	t.Run("if the grant of a reserved permit hides a ZREM", func(t *testing.T) {
		s := newLeak(t)
		s.acquire("waiter", 2)
		s.redis.MustDo(t, "RPUSH", "sem:k:reserved", 1) // the last permit went here, and not to a raw client
		s.replenish(0, map[string]func(){inSecondHalf: func() {
			s.release("ours")
			s.zrem("raw")
		}})
	})

	t.Run("if the server stops", func(t *testing.T) {
		s := newLeak(t)
		ctx, halt := context.WithCancel(t.Context())
		defer halt()
		s.ctx = ctx
		s.replenish(0, map[string]func(){late: halt})
	})

	t.Run("and reports no error, if the semaphore is deleted", func(t *testing.T) {
		s := newLeak(t)
		s.replenish(0, map[string]func(){early: func() { s.do(semaphore.Delete{Key: "k", Force: true}) }})
	})
}

// The semaphore was busy, and now all its permits are with clients that have paused.
func TestQuietListOfABusySemaphoreProvesALossOnlyBesideAFreePermit(t *testing.T) {
	t.Parallel()
	s := newLeak(t)
	r := s.replenisher(s.client)
	for want := range int64(2) {
		if got, err := r.tryGrace(t.Context(), "k", true); got != want || err != nil {
			t.Errorf("added %d permits with the error %v, want %d", got, err, want)
		}
		s.release("ours")
	}
}

func TestShortfallTellsLostPermitsFromSlowClients(t *testing.T) {
	const windowsPerPause = 100 // 30 s
	during := func(first, window int) int64 {
		if window >= first && window < first+windowsPerPause {
			return 1
		}
		return 0
	}
	for name, tt := range map[string]struct {
		readings func(window int) []int64
		want     int64
	}{
		"two lost beside healthy clients": {func(int) []int64 { return []int64{2, 2, 3, 2, 4} }, 2},
		"one lost beside a pause":         {func(w int) []int64 { return []int64{1 + during(50, w)} }, 1},
		"overlapping pauses": {func(w int) []int64 {
			return []int64{during(w/90*90, w) + during(w/90*90-90, w)}
		}, 0},
		"a permit that is back for an instant": {func(w int) []int64 { return []int64{1, 1, min(1, int64(w%150))} }, 0},
		"healthy clients in every reading":     {func(int) []int64 { return []int64{7, 8, 8, 9, 8} }, 0},
	} {
		var s shortfall
		for s.windows < maxWindows && s.lost() == 0 {
			s.add(tt.readings(s.windows))
		}
		if got := s.lost(); got != tt.want || s.windows < lostAfterWindows {
			t.Errorf("%s: got %d lost permits after %d windows, want %d", name, got, s.windows, tt.want)
		}
	}
}
