package server

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/server/internal/stream"
)

// slowCall is how long the backend takes in these tests.
const slowCall = time.Millisecond

// dialSlowBackend returns a connection on which two requests have just been answered together.
func dialSlowBackend(t *testing.T, r *testServer) *client {
	r.fake.before = func() { time.Sleep(slowCall) }
	c := r.pipe(t)
	return c.raw(request("SEM.CREATE k 0") + request("SEM.RELEASE k h")).want("+OK\r\n:0\r\n")
}

func TestThreadsThatWereAnsweredTogetherShareABatch(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := dialSlowBackend(t, r)
		start := time.Now()
		c.send("SEM.RELEASE k a")
		time.Sleep(slowCall / 10)
		c.send("SEM.RELEASE k b").want(":0\r\n:0\r\n")

		if got, want := r.fake.batchSizes(), []int{2, 2}; !slices.Equal(got, want) {
			t.Errorf("got batches %v, want %v", got, want)
		}
		if got, want := time.Since(start), slowCall/10+slowCall; got != want {
			t.Errorf("the requests took %v, want %v", got, want)
		}
	})
}

// Our libraries end each write with SEM.POLL while they have waits.
func TestPollDoesNotEndTheDelay(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := dialSlowBackend(t, r)
		c.raw(request("SEM.RELEASE k a") + request("SEM.POLL 1000"))
		c.raw(request("SEM.RELEASE k b") + request("SEM.POLL 1000"))
		c.want(strings.Repeat(":0\r\n*2\r\n:0\r\n*0\r\n", 2))

		if got, want := r.fake.batchSizes(), []int{2, 2}; !slices.Equal(got, want) {
			t.Errorf("got batches %v, want %v", got, want)
		}
	})
}

func TestDelayIsNoLongerThanACall(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := dialSlowBackend(t, r)
		for _, want := range []time.Duration{2 * slowCall, slowCall, slowCall} {
			start := time.Now()
			c.send("SEM.RELEASE k a").want(":0\r\n")
			if got := time.Since(start); got != want {
				t.Errorf("a lone request took %v, want %v", got, want)
			}
		}
	})
}

// A null reply would tell the client that its wait has timed out, and it would not ask another server.
func TestShutdownDuringTheDelay(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := dialSlowBackend(t, r)
		c.send("SEM.ACQUIRE k HOLDER a WAIT 1000 ASYNC 1")
		synctest.Wait()

		var shutdown sync.WaitGroup
		defer shutdown.Wait()
		shutdown.Go(func() { r.Shutdown(t.Context()) })
		c.want("+WAITING 1000\r\n")
	})
}

func TestIndependentRequestsAreRarelyDelayed(t *testing.T) {
	for _, perCall := range []float64{1, 3, 10, 100} {
		random := rand.New(rand.NewPCG(1, 2))
		var g gatherer
		now := time.Unix(0, 0)
		next := now // when the next request arrives
		size := 0
		advance := func(to time.Time) {
			for now = to; !next.After(now); size++ {
				next = next.Add(time.Duration(random.ExpFloat64() / perCall * float64(slowCall)))
			}
		}

		const batches = 20_000
		delayed := 0
		for range batches {
			if size == 0 {
				advance(next)
			}
			for g.shouldWait(size, now) {
				advance(now.Add(slowCall / 100))
			}
			if g.waited {
				delayed++
			}

			g.end(size, now)
			g.answered = size
			g.callTime = slowCall
			size = 0
			advance(now.Add(slowCall))
			if g.shouldStart(now) {
				g.start(size > 0, now)
			}
		}
		if delayed > batches/50 {
			t.Errorf("%v requests per call: %d of %d batches were delayed, want at most 2%%", perCall, delayed, batches)
		}
	}
}

// sendDuringCall returns a connection that has sent input while the backend was busy with its first request. The backend
// calls onCall before each later batch.
func sendDuringCall(t *testing.T, r *testServer, input string, onCall func()) *client {
	if runtime.GOOS != "linux" {
		t.Skip("the server reads without blocking only on Linux")
	}
	called := make(chan struct{})
	sent := make(chan struct{})
	defer close(sent)
	r.fake.before = func() {
		if len(r.fake.batchSizes()) > 0 {
			onCall()
			return
		}
		close(called)
		<-sent
	}

	c := r.dial(t).send("SEM.CREATE k 0")
	<-called
	return c.raw(input)
}

// longRelease takes about a tenth of the read buffer.
var longRelease = "SEM.RELEASE k h" + strings.Repeat(" ", 800) + "\r\n"

func TestRequestsThatArriveDuringACallShareTheNextBatch(t *testing.T) {
	const n = 30
	r := start(t)
	sendDuringCall(t, r, strings.Repeat(longRelease, n), func() {}).want("+OK\r\n" + strings.Repeat(":0\r\n", n))

	if got, want := r.fake.batchSizes(), []int{1, n}; !slices.Equal(got, want) {
		t.Errorf("got batches %v, want %v", got, want)
	}
}

func TestRepliesDoNotWaitForTheEndOfALongPipeline(t *testing.T) {
	const groups = 6
	r := start(t)
	answered := make(chan struct{})
	defer close(answered)
	group := strings.Repeat(longRelease, 7) + request("PING")
	c := sendDuringCall(t, r, strings.Repeat(group, groups), func() {
		if len(r.fake.batchSizes()) >= groups-1 {
			<-answered
		}
	})
	c.want("+OK\r\n" + strings.Repeat(":0\r\n", 7) + "+PONG\r\n")
}

// A large command must be read by conn.read, which charges it to the budget and lets other connections take turns.
func TestBatchDoesNotWaitForALargeCommand(t *testing.T) {
	r := start(t)
	input := request("SEM.RELEASE k a") + "SEM.RELEASE k b" + strings.Repeat(" ", 4*stream.BufferSize) + "\r\n"
	sendDuringCall(t, r, input, func() {}).want("+OK\r\n:0\r\n:0\r\n")

	if got, want := r.fake.batchSizes(), []int{1, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("got batches %v, want %v", got, want)
	}
}

func TestReloadDuringTheDelayEndsAForbiddenWait(t *testing.T) {
	path, users := withUsers(t, "user default on nopass ~* +@all")
	inBubble(t, func(t *testing.T, r *testServer) {
		c := dialSlowBackend(t, r)
		c.send("SEM.ACQUIRE k HOLDER a WAIT 1000 ASYNC 1")
		synctest.Wait()

		writeFile(t, path, "user default on nopass ~other +@all")
		r.ReloadUsers()
		c.want("+WAITING 1000\r\n")
		synctest.Wait()
		if _, waiters := r.fake.held("k"); waiters != 0 {
			t.Errorf("got %d waiters, want none", waiters)
		}
	}, users)
}
