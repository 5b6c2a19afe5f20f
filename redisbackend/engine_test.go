package redisbackend

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	metrics "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

func one(e *Engine, request semaphore.Request) semaphore.Reply {
	return e.Do([]semaphore.Request{request})[0]
}

func TestCloseAnswersWaitersAndLaterRequests(t *testing.T) {
	for want, fail := range map[semaphore.Code]func(*redisd.Server){
		semaphore.CodeShutdown:  func(*redisd.Server) {},
		semaphore.CodeUncertain: (*redisd.Server).Kill,
	} {
		r := runNamedRedis(t)
		e := open(t, r.URL())
		one(e, acquire("x", 0))
		waiting := one(e, acquire("y", time.Hour))
		fail(r)
		e.Close()
		wantCode(t, outcome(waiting), want)
		wantCode(t, one(e, acquire("z", 0)), semaphore.CodeShutdown)
	}
}

func TestCloseLetsTheWatermarkExpire(t *testing.T) {
	r := runNamedRedis(t)
	e := open(t, r.URL())
	e.Close()
	if ttl := r.MustDo(t, "PTTL", "sem::writes:"+e.pool.caller.ID).(int64); ttl < 0 {
		t.Errorf("got PTTL %d, want an expiry", ttl)
	}
}

// A lone caller reads its own reply from Redis, and the timeout for that can be longer than it may wait.
func TestSilentRedisDoesNotHoldUpALoneCaller(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		hold time.Duration
		wait time.Duration
		halt bool
	}{
		{name: "beyond the hold", hold: 100 * time.Millisecond},
		{name: "beyond its WAIT", hold: time.Hour, wait: time.Millisecond},
		{name: "beyond a halt", hold: time.Hour, halt: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := runNamedRedis(t)
			e := open(t, r.URL(), func(c *Config) {
				c.Redis.Timeout = time.Hour
				c.Hold = tt.hold
			})
			r.MustDo(t, "CLIENT", "PAUSE", time.Hour.Milliseconds(), "WRITE")

			replies := make(chan semaphore.Reply, 1)
			go func() { replies <- outcome(one(e, acquire("x", tt.wait))) }()
			if tt.halt {
				testutil.Until(t, "the call has reached Redis", func() bool { return r.Field("blocked_clients") != "0" })
				e.Halt()
			}
			testutil.Until(t, "the caller has a reply", func() bool { return len(replies) > 0 })
			if reply := <-replies; reply.Err == nil {
				t.Errorf("got %+v, want an error", reply)
			}
			e.Halt()
		})
	}
}

func TestLimitsApplyAcrossSemaphores(t *testing.T) {
	e := open(t, runNamedRedis(t).URL(), func(c *Config) { c.Limits.MaxWaitersAll, c.Limits.MaxSemaphores = 1, 2 })
	paused := &semaphore.Template{Capacity: semaphore.SomeInt(0)}
	wait := func(key string) semaphore.Reply {
		return one(e, semaphore.Acquire{Key: key, Holder: "x", Permits: 1, Wait: time.Hour, Template: paused})
	}
	first := wait("a")
	wantCode(t, outcome(wait("b")), semaphore.CodeQueueFull)
	wantCode(t, outcome(wait("c")), semaphore.CodeInvalid)
	first.Value.(*semaphore.Waiting).Cancel()
	outcome(first)
	if r := wait("b"); r.Err != nil {
		t.Errorf("after the first waiter left: got %v", r.Err)
	}
}

// Tokens that are ahead of the clock go back when Redis loses its data.
func TestMinTokenDoesNotRaiseTheTokensOfOtherSemaphores(t *testing.T) {
	e := open(t, runNamedRedis(t).URL())
	token := func(key string) int64 {
		request := semaphore.Acquire{Key: key, Holder: "x", Permits: 1, Create: true, Capacity: 1}
		return one(e, request).Value.(*semaphore.Grant).Token
	}
	one(e, semaphore.Create{Key: "raised", Capacity: 1, MinToken: semaphore.MaxMinToken})
	token("raised")
	one(e, semaphore.Delete{Key: "raised", Force: true})
	if got := token("raised"); got <= semaphore.MaxMinToken {
		t.Errorf("got token %d after a delete, want it above MINTOKEN", got)
	}

	got := token("other")
	if got >= semaphore.MaxMinToken {
		t.Errorf("another semaphore got token %d, want one that follows the clock", got)
	}
	if floor := e.pool.tokenFloor.Load(); floor != got {
		t.Errorf("the floor is %d, want the last ordinary token %d", floor, got)
	}
}

func TestTokensIncreaseAfterRedisHasLostItsDataAndItsClockHasGoneBack(t *testing.T) {
	e := open(t, runNamedRedis(t).URL())
	seen := time.Now().Add(time.Hour).UnixMicro()
	e.pool.tokenFloor.raise(seen) // as a grant does
	if got := one(e, acquire("x", 0)).Value.(*semaphore.Grant).Token; got <= seen {
		t.Errorf("got token %d, want one above %d", got, seen)
	}
}

func TestFullRedisRejectsAcquiresOnlyWhileItIsFull(t *testing.T) {
	r := runNamedRedis(t)
	e := open(t, r.URL())
	one(e, acquire("x", 0))

	r.MustDo(t, "CONFIG", "SET", "maxmemory", 1)
	if got := one(e, semaphore.Release{Key: "k", Holder: "x"}); got.Value != semaphore.Number(1) {
		t.Errorf("the release got %+v, want 1", got)
	}
	wantCode(t, one(e, acquire("y", 0)), semaphore.CodeOOM)

	r.MustDo(t, "CONFIG", "SET", "maxmemory", 0)
	if got := one(e, acquire("y", 0)); got.Value == nil {
		t.Errorf("got %+v, want a grant", got)
	}
}

// Redis hands a pushed permit straight to a blocked client, so the server has to be among those.
func TestRawClientsDoNotStarveTheQueue(t *testing.T) {
	r := runNamedRedis(t)
	e := open(t, r.URL())
	one(e, semaphore.Create{Key: "k", Capacity: 1})
	r.MustDo(t, "EVAL", "redis.call('RPOP', 'sem:k:permits'); redis.call('ZADD', 'sem:k:holders', 'inf', 'raw')", 0)
	waiting := one(e, acquire("x", testutil.Timeout))
	testutil.Until(t, "the server blocks", func() bool { return r.Field("blocked_clients") == "1" })

	r.MustDo(t, "EVAL", "redis.call('ZREM', 'sem:k:holders', 'raw'); redis.call('RPUSH', 'sem:k:permits', 'p')", 0)
	if permit := r.MustDo(t, "RPOP", "sem:k:permits"); permit != nil {
		t.Error("a later raw client has got the permit")
	}
	if got := outcome(waiting); got.Value == nil {
		t.Errorf("got %+v, want a grant", got)
	}
}

func TestTokensFarAheadOfTheClockAreLoggedOnce(t *testing.T) {
	var log testutil.LogBuffer
	e := open(t, runNamedRedis(t).URL(), func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	for _, c := range []struct {
		lead     time.Duration
		warnings int
	}{{time.Minute, 0}, {24 * time.Hour, 1}, {48 * time.Hour, 1}} {
		key := c.lead.String()
		one(e, semaphore.Create{Key: key, Capacity: 1, MinToken: time.Now().Add(c.lead).UnixMicro()})
		one(e, semaphore.Acquire{Key: key, Holder: "x", Permits: 1})
		if got := log.Count("far ahead of the clock"); got != c.warnings {
			t.Errorf("got %d warnings after a lead of %v, want %d", got, c.lead, c.warnings)
		}
	}
}

// Heartbeats alone would serve four waiters a second at most, and so need over half a minute.
func TestPacedQueueKeepsMovingWhenAServerDies(t *testing.T) {
	t.Parallel()
	const waiters = 150
	url := runNamedRedis(t).URL()
	dying := open(t, url)
	survivors := []*Engine{open(t, url), open(t, url)}

	rate := semaphore.NewRate(200, time.Second, 0)
	one(dying, semaphore.Create{Key: "k", Capacity: 2 * waiters, Settings: semaphore.Settings{Rate: rate}})
	one(dying, semaphore.Pause{Key: "k", Duration: time.Hour})
	wait := func(e *Engine, holder string) semaphore.Reply {
		return one(e, semaphore.Acquire{Key: "k", Holder: holder, Permits: 1, Wait: 20 * time.Second})
	}
	for i := range 3 {
		wait(dying, fmt.Sprint("lost ", i))
	}
	var replies []semaphore.Reply
	for i := range waiters {
		replies = append(replies, wait(survivors[i%2], fmt.Sprint(i)))
	}

	// This server has the first waiters, so it is the one to call when the shortened pause ends.
	dying.Do([]semaphore.Request{semaphore.Pause{Key: "k"}, semaphore.Pause{Key: "k", Duration: 200 * time.Millisecond}})
	dying.Halt()

	for i, reply := range replies {
		if got := outcome(reply); got.Value == nil {
			t.Fatalf("waiter %d got no permit: %+v", i, got)
		}
	}
}

// walkBatch is that of package upkeep.
const walkBatch = 500

func TestReconcilerVisitsEveryPageAndCountsItsWork(t *testing.T) {
	t.Parallel()
	r, m := runNamedRedis(t), NewMetrics(nil)
	e := open(t, r.URL(), func(c *Config) {
		c.ReconcileEvery, c.ReconcileGrace, c.Metrics = 100*time.Millisecond, 100*time.Millisecond, m
	})
	for i := range walkBatch + 1 {
		one(e, semaphore.Create{Key: fmt.Sprint(i), Capacity: 1})
	}
	r.Do("SET", "sem:0:permits", "a key of the wrong type does not stop the pass")
	r.Do("RPOP", fmt.Sprint("sem:", walkBatch, ":permits"))
	one(e, semaphore.Acquire{Key: "1", Holder: "x", Permits: 1, Lease: time.Millisecond})
	one(e, semaphore.Create{Key: "idle", Settings: semaphore.Settings{Idle: semaphore.Some(time.Millisecond)}})
	for _, counter := range []prometheus.Counter{m.granted, m.upkeep.Expired, m.upkeep.Deleted, m.reconciled} {
		testutil.Until(t, counter.Desc().String(), func() bool { return metrics.ToFloat64(counter) == 1 })
	}
}

func TestReconcilerYieldsToAnotherServer(t *testing.T) {
	t.Parallel()
	r, m := runNamedRedis(t), NewMetrics(nil)
	r.MustDo(t, "SET", "sem::reconciler", "another server")
	e := open(t, r.URL(), func(c *Config) { c.ReconcileEvery, c.Metrics = 100*time.Millisecond, m })
	one(e, semaphore.Create{Key: "k", Capacity: 1})

	walks := r.Calls("zrange")
	testutil.Until(t, "the server has walked several times", func() bool { return r.Calls("zrange") > walks+10 })
	if got := metrics.ToFloat64(m.upkeep.Passes); got != 0 {
		t.Errorf("got %v passes, want none", got)
	}
	r.MustDo(t, "DEL", "sem::reconciler")
	testutil.Until(t, "the server reconciles", func() bool { return metrics.ToFloat64(m.upkeep.Passes) > 0 })
}

func TestFullServerGrantsAgainWhenItsHoldersAreGone(t *testing.T) {
	for name, end := range map[string]func(t *testing.T, e, other *Engine){
		"release": func(_ *testing.T, e, _ *Engine) { one(e, semaphore.Release{Key: "k", Holder: "h"}) },
		"delete":  func(_ *testing.T, e, _ *Engine) { one(e, semaphore.Delete{Key: "k", Force: true}) },
		"expiry": func(t *testing.T, e, _ *Engine) {
			one(e, semaphore.Renew{Key: "k", Holder: "h", Lease: time.Millisecond})
			awaitRoom(t, e)
		},
		"release elsewhere": func(t *testing.T, e, other *Engine) {
			one(other, semaphore.Release{Key: "k", Holder: "h"})
			awaitRoom(t, e)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := runNamedRedis(t).URL()
			e := open(t, url, func(cfg *Config) { cfg.Limits.MaxMemory = 1 })
			take := func(key string) error {
				return one(e, semaphore.Acquire{Key: key, Holder: "h", Permits: 1, Lease: time.Hour, Create: true, Capacity: 1}).Err
			}
			if err := take("k"); err != nil {
				t.Fatal(err)
			}
			if err := take("next"); !errors.Is(err, semaphore.ErrOutOfMemory) || !e.OutOfMemory() {
				t.Fatalf("got %v, want OOM and a report of it", err)
			}

			end(t, e, open(t, url))
			if err := take("next"); err != nil {
				t.Error(err)
			}
		})
	}
}

// awaitRoom sends no request, so the server must notice the room by itself.
func awaitRoom(t *testing.T, e *Engine) {
	t.Helper()
	testutil.Until(t, "the server has room", func() bool { return !e.OutOfMemory() })
}
