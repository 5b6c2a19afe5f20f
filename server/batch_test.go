package server

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

func TestPipelineIsBatched(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.send("SEM.CREATE k 1000").want("+OK\r\n")
	const n = 600
	c.raw(strings.Repeat(request("SEM.RELEASE k h"), n))
	c.want(strings.Repeat(":0\r\n", n))
	longest, sum := 0, 0
	for _, l := range r.fake.batchSizes() {
		longest, sum = max(longest, l), sum+l
	}
	if sum != n+1 || longest > semaphore.MaxBatch || len(r.fake.batchSizes()) > n/4 {
		t.Errorf("%d requests in %d batches of at most %d, want %d in few of at most %d", sum, len(r.fake.batchSizes()), longest, n+1, semaphore.MaxBatch)
	}
}

func TestLongPipelineDoesNotDeadlock(t *testing.T) {
	c := start(t).dial(t)
	c.send("SEM.CREATE k 1").want("+OK\r\n")
	c.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	const n = 20_000
	again := strings.TrimSuffix(grantOf("a", 1), ":0\r\n") + ":1\r\n"
	c.raw(strings.Repeat(request("SEM.ACQUIRE k HOLDER a"), n))
	c.want(strings.Repeat(again, n))
}

func TestListingEndsBatch(t *testing.T) {
	r := start(t)
	c := r.pipe(t)
	c.send("SEM.CREATE k 1000").want("+OK\r\n")
	go c.raw(strings.Repeat(request("SEM.HOLDERS k"), 20))
	c.want(strings.Repeat("*2\r\n$1\r\n0\r\n*0\r\n", 20))
	for _, l := range r.fake.batchSizes() {
		if l != 1 {
			t.Errorf("a batch of %d listings, want 1", l)
		}
	}
}

// "semctl holders" reads a few rows of each semaphore, and a batch for each would cost a write to disk.
func TestSmallListingsShareABatch(t *testing.T) {
	const listings = 2 * maxRowsInProgress / 10 // a row that stayed in the gate would block the rest
	r := start(t)
	c := r.pipe(t)
	c.send("SEM.CREATE k 1000").want("+OK\r\n")
	go c.raw(strings.Repeat(request("SEM.HOLDERS k COUNT 10"), listings))
	c.want(strings.Repeat("*2\r\n$1\r\n0\r\n*0\r\n", listings))
	if got, want := slices.Max(r.fake.batchSizes()), semaphore.DefaultCount/10; got != want {
		t.Errorf("the largest batch has %d listings, want %d", got, want)
	}
}

// An acquire allocates its holder ID and its request, and the backend its grant and its slots. Everything else is
// reused, or shared by the batch.
func TestAllocationsOfPipelinedAcquire(t *testing.T) {
	const batches = 200
	s := New(&instantBackend{}, testConfig())
	for _, depth := range []int{16, 32, semaphore.MaxBatch} {
		pipeline := strings.Repeat(request("SEM.ACQUIRE benchmark HOLDER 0123456789abcdef LEASE 60000"), depth)

		total := testing.AllocsPerRun(1, func() { s.ServeConn(&replayConn{bytes: pipeline, times: batches}) })

		if each := total / float64(batches*depth); each > 4.25 {
			t.Errorf("in a pipeline of %d, an acquire allocates %.2f times, want 4", depth, each)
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

// A large command must be read by conn.read, which charges it to the buffer limit and lets other connections take turns.
func TestBatchDoesNotWaitForALargeCommand(t *testing.T) {
	r := start(t)
	input := request("SEM.RELEASE k a") + "SEM.RELEASE k b" + strings.Repeat(" ", 4*stream.BufferSize) + "\r\n"
	sendDuringCall(t, r, input, func() {}).want("+OK\r\n:0\r\n:0\r\n")

	if got, want := r.fake.batchSizes(), []int{1, 1, 1}; !slices.Equal(got, want) {
		t.Errorf("got batches %v, want %v", got, want)
	}
}
