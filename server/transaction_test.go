package server

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/semaphore"
)

// queue sends MULTI and commands, and reads that they are queued.
func (c *client) queue(commands ...string) *client {
	c.t.Helper()
	c.send("MULTI").want("+OK\r\n")
	for _, cmd := range commands {
		c.send(cmd).want("+QUEUED\r\n")
	}
	return c
}

func TestTransactionReachesTheBackendInOneRun(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.queue("SEM.CREATE x 1", "PING", "SEM.HOLDERS x", "SEM.ACQUIRE x HOLDER a", "CLIENT GETNAME", "SEM.INFO nosuch", "SEM.SCAN 0",
		"SEM.ACQUIRE x HOLDER b WAIT 5000", "SEM.WAITERS x", "ECHO hello", "SEM.RELEASE x a")

	c.send("EXEC").want("*11\r\n+OK\r\n+PONG\r\n*2\r\n$1\r\n0\r\n*0\r\n" + grantOf("a", 1) + "$-1\r\n-NOSEM no such semaphore\r\n*2\r\n$1\r\n0\r\n*1\r\n$1\r\nx\r\n" +
		"*-1\r\n*2\r\n$1\r\n0\r\n*0\r\n$5\r\nhello\r\n:1\r\n")

	if got, want := r.fake.runs(), []int{8}; !slices.Equal(got, want) {
		t.Errorf("got runs of %v requests, want %v", got, want)
	}
	c.send("PING").want("+PONG\r\n")
}

func TestTransactionOfNoRequestsAsksTheBackendNothing(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.queue("PING", "TIME")
	if got := c.do("EXEC"); !strings.HasPrefix(got, "*2\r\n+PONG\r\n*2\r\n") {
		t.Errorf("got %q, want PONG and the time", got)
	}
	if got := r.fake.runs(); len(got) != 0 {
		t.Errorf("got runs of %v requests, want none", got)
	}
}

func TestGrantsOfATransactionAreGivenBackWhenItsClientIsGone(t *testing.T) {
	r := start(t)
	c := r.dial(t)
	c.send("SEM.CREATE x 9").want("+OK\r\n")
	called, decide := make(chan struct{}), make(chan struct{})
	r.fake.before = func() { close(called); <-decide }
	c.queue("SEM.ACQUIRE x HOLDER a", "PING", "SEM.ACQUIRE x HOLDER b")
	c.send("EXEC")
	<-called
	c.Close()
	close(decide)
	testutil.Until(t, "both grants are given back", func() bool {
		r.fake.mu.Lock()
		defer r.fake.mu.Unlock()
		return slices.Equal(r.fake.givenBack, []string{"a", "b"})
	})
}

// The first replies are larger than the output limit, so they are written before the grant is encoded; they
// do not reach a client that does not read.
func TestGrantBehindAReplyThatCannotBeWrittenIsGivenBack(t *testing.T) {
	r := start(t, func(c *Config) {
		c.WriteTimeout = 50 * time.Millisecond
	})
	c := r.pipe(t)
	c.send("SEM.CREATE x 9").want("+OK\r\n")
	c.send("MULTI").want("+OK\r\n")
	c.send("ECHO", strings.Repeat("x", maxOutputBytes)).want("+QUEUED\r\n")
	c.send("SEM.ACQUIRE x HOLDER a").want("+QUEUED\r\n")
	c.send("EXEC")
	testutil.Until(t, "the connection is cut and the permit is free", func() bool {
		held, _ := r.fake.held("x")
		return len(r.clients()) == 0 && held == 0
	})
}

func TestClientThatKillsItselfInATransactionIsToldAllOfIt(t *testing.T) {
	c := start(t).dial(t)
	c.send("SEM.CREATE x 9").want("+OK\r\n")
	c.queue("CLIENT KILL "+c.LocalAddr().String(), "SEM.ACQUIRE x HOLDER a")
	if got, want := c.send("EXEC").ended(), "*2\r\n+OK\r\n"+grantOf("a", 1); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTransactionListsAFewThousandRowsAtMost(t *testing.T) {
	c := start(t).dial(t)
	c.queue("SEM.HOLDERS x COUNT 1000", "SEM.WAITERS x COUNT 1000", "SEM.SCAN 0 COUNT 1000", "SEM.HOLDERS x COUNT 999")
	c.send("SEM.HOLDERS x COUNT 2").want("-ERR transaction lists more than 4000 rows; COUNT asks for fewer\r\n")
	c.send("EXEC").want("-EXECABORT Transaction discarded because of previous errors.\r\n")
}

func TestTransactionIsAsLongAsARun(t *testing.T) {
	c := start(t).dial(t)
	c.queue(slices.Repeat([]string{"PING"}, semaphore.MaxBatch)...)
	c.send("PING").want(fmt.Sprintf("-ERR transaction is longer than %d commands or 1048576 bytes\r\n", semaphore.MaxBatch))
	c.send("EXEC").want("-EXECABORT Transaction discarded because of previous errors.\r\n")
}

// undecided is a backend that does not learn what became of anything.
type undecided struct{ *fake }

func (undecided) Do(requests []semaphore.Request) []semaphore.Reply {
	replies := make([]semaphore.Reply, len(requests))
	for i, q := range requests {
		replies[i].Err = semaphore.Uncertain(q.Semaphore())
	}
	return replies
}

func TestUncertainTransactionSaysSoOfEachRequest(t *testing.T) {
	s := New(undecided{newFake()}, testConfig())
	here, there := net.Pipe()
	served := make(chan struct{})
	go func() { s.ServeConn(there); close(served) }()
	c := newClient(t, here)
	c.queue("SEM.RELEASE x a", "PING", "SEM.RELEASE y a")

	c.send("EXEC").want("*3\r\n-" + semaphore.Uncertain("x").Error() + "\r\n+PONG\r\n-" + semaphore.Uncertain("y").Error() + "\r\n")

	c.Close()
	<-served
}
