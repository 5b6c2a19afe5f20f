package server

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// queue starts a transaction and queues commands.
func (c *client) queue(commands ...string) *client {
	c.t.Helper()
	c.send("MULTI").want("+OK\r\n")
	for _, cmd := range commands {
		c.send(cmd).want("+QUEUED\r\n")
	}
	return c
}

func TestTransactionIsOneBatch(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.queue("SEM.CREATE x 1", "PING", "SEM.HOLDERS x", "SEM.ACQUIRE x HOLDER a", "CLIENT GETNAME", "SEM.INFO nosuch", "SEM.SCAN 0",
		"SEM.ACQUIRE x HOLDER b WAIT 5000", "SEM.WAITERS x", "ECHO hello", "SEM.RELEASE x a")

	c.send("EXEC").want("*11\r\n+OK\r\n+PONG\r\n*2\r\n$1\r\n0\r\n*0\r\n" + grantOf("a", 1) + "$-1\r\n-NOSEM no such semaphore\r\n*2\r\n$1\r\n0\r\n*1\r\n$1\r\nx\r\n" +
		"*-1\r\n*2\r\n$1\r\n0\r\n*0\r\n$5\r\nhello\r\n:1\r\n")

	if got, want := r.fake.batchSizes(), []int{8}; !slices.Equal(got, want) {
		t.Errorf("got batches of %v requests, want %v", got, want)
	}
	c.send("PING").want("+PONG\r\n")
}

func TestTransactionWithoutRequestsSkipsBackend(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.queue("PING", "TIME")
	if got := c.do("EXEC"); !strings.HasPrefix(got, "*2\r\n+PONG\r\n*2\r\n") {
		t.Errorf("got %q, want PONG and the time", got)
	}
	if got := r.fake.batchSizes(); len(got) != 0 {
		t.Errorf("got batches of %v requests, want none", got)
	}
}

func TestTransactionGrantsAreRevokedAfterDisconnect(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.send("SEM.CREATE x 9").want("+OK\r\n")
	called, decide := make(chan struct{}), make(chan struct{})
	r.fake.before = sync.OnceFunc(func() { close(called); <-decide })
	c.queue("SEM.ACQUIRE x HOLDER a", "PING", "SEM.ACQUIRE x HOLDER b")
	c.send("EXEC")
	<-called
	c.Close()
	close(decide)
	testutil.Until(t, "both grants are revoked", func() bool {
		r.fake.mu.Lock()
		defer r.fake.mu.Unlock()
		return slices.Equal(r.fake.revoked, []string{"a", "b"})
	})
}

// The first reply fills the buffer, so the write fails before the grant is encoded.
func TestTransactionGrantIsRevokedAfterFailedWrite(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		r.pipe(t).queue("ECHO "+strings.Repeat("x", maxOutputBytes), "SEM.ACQUIRE x HOLDER a CAPACITY 1").send("EXEC")
		time.Sleep(r.cfg.WriteTimeout)
		synctest.Wait()
		if got, want := r.fake.revoked, []string{"a"}; !slices.Equal(got, want) {
			t.Errorf("revoked %v, want %v", got, want)
		}
	})
}

func TestTransactionRowLimit(t *testing.T) {
	c := start(t).dial(t)
	c.queue("SEM.HOLDERS x COUNT 1000", "SEM.WAITERS x COUNT 1000", "SEM.SCAN 0 COUNT 1000", "SEM.HOLDERS x COUNT 999")
	c.send("SEM.HOLDERS x COUNT 2").want("-ERR transaction lists more than 4000 rows; use a smaller COUNT\r\n")
	c.send("EXEC").want("-EXECABORT Transaction discarded because of previous errors.\r\n")
}

func TestTransactionCommandLimit(t *testing.T) {
	c := start(t).dial(t)
	c.queue(slices.Repeat([]string{"PING"}, semaphore.MaxBatch)...)
	c.send("PING").want(fmt.Sprintf("-ERR transaction is longer than %d commands or 1048576 bytes\r\n", semaphore.MaxBatch))
	c.send("EXEC").want("-EXECABORT Transaction discarded because of previous errors.\r\n")
}

type uncertainBackend struct{ *fakeBackend }

func (uncertainBackend) Do(requests []semaphore.Request) []semaphore.Reply {
	replies := make([]semaphore.Reply, len(requests))
	for i, q := range requests {
		replies[i].Err = semaphore.Uncertain(q.Semaphore())
	}
	return replies
}

func TestUncertainTransactionHasErrorPerRequest(t *testing.T) {
	s := New(uncertainBackend{newFake()}, testConfig())
	clientEnd, serverEnd := net.Pipe()
	served := make(chan struct{})
	go func() { s.ServeConn(serverEnd); close(served) }()
	c := newClient(t, clientEnd)
	c.queue("SEM.RELEASE x a", "PING", "SEM.RELEASE y a")

	c.send("EXEC").want("*3\r\n-" + semaphore.Uncertain("x").Error() + "\r\n+PONG\r\n-" + semaphore.Uncertain("y").Error() + "\r\n")

	c.Close()
	<-served
}
