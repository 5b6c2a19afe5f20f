package server

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

const waitingReply = "+WAITING 60000\r\n"

// asyncAcquire encodes a request for semaphore k whose tag is its holder.
func asyncAcquire(holder string) string {
	return request("SEM.ACQUIRE k WAIT 60000 HOLDER " + holder + " ASYNC " + holder)
}

// enqueue queues asynchronous requests for semaphore k.
func (c *client) enqueue(holders ...string) *client {
	c.t.Helper()
	for _, holder := range holders {
		c.raw(asyncAcquire(holder)).want(waitingReply)
	}
	return c
}

// pollReply encodes a reply to SEM.POLL. The rows are pairs of a tag and an encoded result.
func pollReply(left int, rows ...string) string {
	reply := fmt.Sprintf("*2\r\n:%d\r\n*%d\r\n", left, len(rows)/2)
	for row := range slices.Chunk(rows, 2) {
		reply += "*2\r\n" + bulk(row[0]) + row[1]
	}
	return reply
}

func bulk(s string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(s), s) }

// heldInBubble runs a test in virtual time, in which the client a holds the only permit of semaphore k.
func heldInBubble(t *testing.T, test func(t *testing.T, r *testServer, a *client), change ...func(*Config)) {
	inBubble(t, func(t *testing.T, r *testServer) {
		a := r.pipe(t)
		a.send("SEM.CREATE k 1").want("+OK\r\n")
		a.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
		test(t, r, a)
	}, change...)
}

// history returns the holders whose positions were kept, and those whose grants were revoked.
func (f *fakeBackend) history() (absent, revoked string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.absent, " "), strings.Join(f.revoked, " ")
}

func TestAsyncAcquireOfFreePermitNeedsNoPoll(t *testing.T) {
	c := start(t).dial(t)
	c.send("SEM.ACQUIRE k CAPACITY 1 HOLDER a WAIT 60000 ASYNC 1").want(grantOf("a", 1))
	c.send("SEM.ACQUIRE k HOLDER b ASYNC 2").want("*-1\r\n")
	c.send("SEM.POLL 60000").want(pollReply(0))
}

func TestPollEndsWithResultTimeoutOrInput(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, a *client) {
		c := r.pipe(t).enqueue("b", "c")

		began := time.Now()
		c.send("SEM.POLL 700").want(pollReply(2))
		c.send("SEM.POLL 9000")
		synctest.Wait()
		c.send("PING").want(pollReply(2) + "+PONG\r\n")
		c.send("SEM.POLL 9000")
		synctest.Wait()
		a.send("SEM.RELEASE k a").want(":1\r\n")
		c.want(pollReply(1, "b", grantOf("b", 2)))

		// The wake-up has changed the socket's deadline, which must not end this poll.
		c.send("SEM.POLL 9000").want(pollReply(1))
		if got, want := time.Since(began), 9700*time.Millisecond; got != want {
			t.Errorf("the polls took %v, want %v", got, want)
		}
	})
}

func TestResultInterruptsPollOnSocket(t *testing.T) {
	onEveryListener(t, func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer) {
		r, a := holdPermit(t, start(t))
		c := r.dial(t)
		previous := "a"
		for i := range 100 {
			holder := fmt.Sprint("h", i)
			c.enqueue(holder).send("SEM.POLL 60000")
			a.send("SEM.RELEASE k " + previous).want(":1\r\n")
			if got := c.reply(); !strings.Contains(got, bulk(holder)+"*5") {
				t.Fatalf("got %q, want the grant of %s", got, holder)
			}
			previous = holder
		}
	})
}

func TestResultsAreInOrderWithErrorsAsStrings(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, a *client) {
		c := r.pipe(t).enqueue("b")
		c.send("SEM.ACQUIRE k HOLDER late WAIT 100 ASYNC late").want("+WAITING 100\r\n")
		c.enqueue("failed")

		time.Sleep(time.Second)
		r.fake.endLastWait("k", semaphore.Reply{Err: semaphore.ErrNoSemaphore})
		a.send("SEM.RELEASE k a").want(":1\r\n")
		c.send("SEM.POLL 0").want(pollReply(0, "late", "*-1\r\n", "failed", bulk("NOSEM no such semaphore"), "b", grantOf("b", 2)))
	})
}

func TestLeaseOfResultIsReducedByItsAge(t *testing.T) {
	for lease, want := range map[string]string{"LEASE 30000": ":28000", "LEASE 1000": ":1", "PERSIST": ":-1"} {
		heldInBubble(t, func(t *testing.T, r *testServer, a *client) {
			c := r.pipe(t).send("SEM.ACQUIRE k HOLDER b WAIT 60000 ASYNC b " + lease).want(waitingReply)
			a.send("SEM.RELEASE k a").want(":1\r\n")
			time.Sleep(2 * time.Second)
			c.send("SEM.POLL 0").want(pollReply(0, "b", strings.Replace(grantOf("b", 2), ":30000", want, 1)))
		})
	}
}

func TestPollReturnsAtMostAThousandResults(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, _ *client) {
		c := r.pipe(t)
		for i := range maxPollResults + 1 {
			c.send(fmt.Sprint("SEM.ACQUIRE k WAIT 100 ASYNC ", i)).want("+WAITING 100\r\n")
		}
		time.Sleep(time.Second)
		for _, want := range []string{"*2\r\n:1\r\n*1000\r\n", "*2\r\n:0\r\n*1\r\n"} {
			if got := c.do("SEM.POLL 0"); !strings.HasPrefix(got, want) {
				t.Errorf("got %.20q, want %q", got, want)
			}
		}
	})
}

func TestMaxWaitDoesNotLimitAsyncWaits(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, _ *client) {
		c := r.pipe(t)
		c.send("SEM.ACQUIRE k WAIT 86400000 ASYNC 1").want("+WAITING 86400000\r\n")

		time.Sleep(2 * r.cfg.MaxWait)

		c.send("SEM.POLL 0").want(pollReply(1))
	})
}

func TestInterruptedPollDoesNotEndBatch(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, _ *client) {
		c := r.pipe(t).enqueue("b") // the connection now has a read buffer
		before := len(r.fake.batchSizes())
		poll := request("SEM.POLL 1000")
		c.raw(asyncAcquire("c") + poll + asyncAcquire("d") + poll + asyncAcquire("e"))
		c.want(waitingReply + pollReply(2) + waitingReply + pollReply(3) + waitingReply)
		if got := r.fake.batchSizes()[before:]; !slices.Equal(got, []int{3}) {
			t.Errorf("got batches %v, want one of 3 requests", got)
		}
	})
}

func TestBlockingAndAsyncWaitsShareAConnection(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, a *client) {
		c := r.pipe(t).enqueue("b").send("SEM.ACQUIRE k HOLDER c WAIT 60000")
		synctest.Wait()
		a.send("SEM.RELEASE k a").want(":1\r\n")
		synctest.Wait()
		a.send("SEM.RELEASE k b").want(":1\r\n")
		c.want(grantOf("c", 3))
		c.send("SEM.POLL 0").want(pollReply(0, "b", grantOf("b", 2)))
	})
}

func TestDiscardedWaitsHangUpBeforeGrantsAreRevoked(t *testing.T) {
	for name, discard := range map[string]func(*client){
		"disconnect":          func(c *client) { c.Close() },
		"disconnect in reply": func(c *client) { c.send("SEM.POLL 0").Close() },
		"reset":               func(c *client) { c.send("RESET").want("+RESET\r\n").send("SEM.POLL 0").want(pollReply(0)) },
	} {
		t.Run(name, func(t *testing.T) {
			heldInBubble(t, func(t *testing.T, r *testServer, a *client) {
				c := r.pipe(t).enqueue("b", "c", "d")
				a.send("SEM.RELEASE k a").want(":1\r\n")
				discard(c)
				synctest.Wait()
				r.waitFor(t, "k", 0, 0)
				if absent, revoked := r.fake.history(); absent != "d c b" || revoked != "b" {
					t.Errorf("kept the positions of %q and revoked %q, want d c b, and b", absent, revoked)
				}
				if got := r.sessions.Stats().Waiting; got != 0 {
					t.Errorf("the metrics count %d waits, want 0", got)
				}
			})
		})
	}
}

func TestWaitsHangUpBeforeAGrantInTheBufferIsRevoked(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, a *client) {
		c := r.admit(socket.New(&replayConn{}, nil))
		defer r.unregister(c)
		for _, holder := range []string{"b", "c"} {
			c.dispatch(command.Words("SEM.ACQUIRE", "k", "HOLDER", holder, "WAIT", "60000", "ASYNC", holder))
		}
		c.execBatch()
		a.send("SEM.RELEASE k a").want(":1\r\n")

		// The client disconnects between the encoding of the grant and the write.
		c.writeResults()
		c.stream.Abort()
		c.flush()

		if holders, waiters := r.fake.held("k"); holders != 0 || waiters != 0 {
			t.Errorf("%d hold and %d wait, want that the revoked permit does not go to c", holders, waiters)
		}
		c.session.DiscardWaits()
	})
}

// The holder may be working under an earlier reply with the same grant.
func TestReplayedGrantIsNotRevoked(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, _ *client) {
		c := r.pipe(t).enqueue("b")
		r.fake.endLastWait("k", semaphore.Reply{Value: &semaphore.Grant{Holder: "b", Token: 2, Replayed: true}})
		c.Close()
		synctest.Wait()

		if _, revoked := r.fake.history(); revoked != "" {
			t.Errorf("revoked the grant of %q, want none", revoked)
		}
	})
}

func TestAsyncRequestOfDisconnectedClientIsNotQueued(t *testing.T) {
	r := start(t)
	r.fake.Do([]semaphore.Request{semaphore.Create{Key: "k"}})
	c := r.dial(t).raw(request("SEM.ACQUIRE k WAIT 60000") + asyncAcquire("stale") + request("SEM.RELEASE k h"))
	r.waitFor(t, "k", 0, 1)
	c.CloseWrite(t)
	c.want("*-1\r\n" + clientGone + ":0\r\n")
}

func TestClientThatDoesNotFetchIsClosed(t *testing.T) {
	var log testutil.LogBuffer
	heldInBubble(t, func(t *testing.T, r *testServer, a *client) {
		c := r.pipe(t).enqueue("b", "c", "d")

		// A fetched result does not count toward the next one's time.
		a.send("SEM.RELEASE k a").want(":1\r\n")
		time.Sleep(session.FetchTimeout - time.Millisecond)
		c.do("SEM.POLL 0")
		a.send("SEM.RELEASE k b").want(":1\r\n")
		time.Sleep(session.FetchTimeout - time.Millisecond)
		c.send("PING").want("+PONG\r\n")

		c.readToEOF()
		r.waitFor(t, "k", 0, 0)
		if !strings.Contains(log.String(), "SEM.POLL") {
			t.Errorf("got the log %q, want a warning", log.String())
		}
	}, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
}

func TestShutdownFailsPollAndDetachesWaits(t *testing.T) {
	heldInBubble(t, func(t *testing.T, r *testServer, _ *client) {
		r.fake.enableDetach()
		c := r.pipe(t).enqueue("b", "c").send("SEM.POLL 60000")
		synctest.Wait()
		go r.Shutdown(context.Background())
		c.want("-SHUTDOWN the server is stopping; retry at another one\r\n").readToEOF()
		synctest.Wait()
		r.waitFor(t, "k", 1, 2)
	})
}

func TestAsyncWaitsLoseTheirPermission(t *testing.T) {
	const operator = "user default on nopass ~* +@all\n"
	path, users := withUsers(t, operator+"user app on >sesame ~* +sem.acquire")
	r, a := startHeld(t, users)
	c := r.login(t, "app").enqueue("granted", "queued")
	a.send("SEM.RELEASE k a").want(":1\r\n")

	writeFile(t, path, operator+"user app on >sesame ~other +sem.acquire")
	a.send("ACL LOAD").want("+OK\r\n")
	r.waitFor(t, "k", 1, 0) // without another command from the client

	denied := bulk(strings.Trim(noKey, "-\r\n"))
	c.send("SEM.POLL 0").want(pollReply(0, "granted", denied, "queued", denied))
	r.waitFor(t, "k", 0, 0)
}

func TestInvalidUseOfAsyncAndPoll(t *testing.T) {
	c := start(t).dial(t)
	c.send("SEM.ACQUIRE", "k", "ASYNC", "").want("-ERR ASYNC is empty\r\n")
	c.send("SEM.POLL 60001").want("-ERR the timeout must be a whole number of milliseconds from 0 to 60000\r\n")
	c.send("MULTI").want("+OK\r\n")
	c.raw(asyncAcquire("a")).want("-ERR ASYNC is not allowed inside a transaction\r\n")
	c.send("SEM.POLL 0").want("-ERR Command 'sem.poll' not allowed inside a transaction\r\n")
}

func TestReloadWhileTheBackendQueuesEndsAForbiddenWait(t *testing.T) {
	path, users := withUsers(t, "user default on nopass ~* +@all")
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t).send("SEM.CREATE k 0").want("+OK\r\n")
		r.fake.before = sync.OnceFunc(func() {
			writeFile(t, path, "user default on nopass ~other +@all")
			r.ReloadUsers()
		})

		c.send("SEM.ACQUIRE k HOLDER a WAIT 1000 ASYNC 1").want("+WAITING 1000\r\n")

		synctest.Wait()
		if _, waiters := r.fake.held("k"); waiters != 0 {
			t.Errorf("got %d waiters, want none", waiters)
		}
	}, users)
}
