package server

import (
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

func TestGrantThatRacesWithDisconnectIsRevoked(t *testing.T) {
	onEveryListener(t, func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer) {
		for name, leave := range waysToDisconnect() {
			t.Run(name, func(t *testing.T) {
				r, a := holdPermit(t, start(t))
				for i := range 100 {
					b := r.dial(t).send(fmt.Sprintf("SEM.ACQUIRE k HOLDER b%d WAIT 60000", i))
					r.waitFor(t, "k", 1, 1)
					leave(b)
					a.send("SEM.RELEASE k a").want(":1\r\n")
					r.waitFor(t, "k", 0, 0)
					a.do("SEM.ACQUIRE k HOLDER a")
				}
			})
		}
	})
}

func TestImmediateGrantIsRevokedAfterDisconnect(t *testing.T) {
	onEveryListener(t, func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer) {
		for name, leave := range waysToDisconnect() {
			t.Run(name, func(t *testing.T) {
				r := start(t)
				a := r.dial(t)
				a.send("SEM.CREATE k 5").want("+OK\r\n")
				block, entered := make(chan struct{}), make(chan struct{}, 1)
				r.fake.before = func() { entered <- struct{}{}; <-block }
				b := r.dial(t).send("SEM.ACQUIRE k HOLDER b")
				<-entered
				leave(b)
				close(block)
				testutil.Until(t, "b's grant is revoked", func() bool {
					r.fake.mu.Lock()
					defer r.fake.mu.Unlock()
					return slices.Equal(r.fake.revoked, []string{"b"})
				})
				r.waitFor(t, "k", 0, 0)
			})
		}
	})
}

func TestHalfClosedClientIsRefusedNewGrants(t *testing.T) {
	onEveryListener(t, func(t *testing.T, start func(testing.TB, ...func(*Config)) *testServer) {
		r := start(t)
		a := r.dial(t)
		a.send("SEM.CREATE k 5").want("+OK\r\n")
		a.send("SEM.ACQUIRE k HOLDER held").want(grantOf("held", 1))
		block, entered := make(chan struct{}), make(chan struct{}, 9)
		r.fake.before = func() { entered <- struct{}{}; <-block }
		b := r.dial(t).raw(request("PING") + request("SEM.ACQUIRE k HOLDER b") + request("SEM.ACQUIRE k HOLDER held") + request("SEM.ACQUIRE k HOLDER c DETAILS") + request("ECHO x"))
		<-entered
		b.raw(request("ECHO later")) // must be executed, although peekTLS reads it
		waysToDisconnect()["half-close"](b)
		close(block)
		b.want("+PONG\r\n" + clientGone + "*5\r\n$4\r\nheld\r\n:1\r\n:0\r\n:30000\r\n:1\r\n")
		b.want(clientGone)
		b.want("$1\r\nx\r\n$5\r\nlater\r\n")
		b.readToEOF()
		r.waitFor(t, "k", 1, 0)
	})
}

// Null would tell the client that its takeover was not applied.
func TestHalfClosedClientGetsItsReissue(t *testing.T) {
	r, _ := startHeld(t)
	block := make(chan struct{})
	r.fake.before = func() { <-block }
	c := r.dial(t).send("SEM.ACQUIRE k HOLDER a FRESH")
	waysToDisconnect()["half-close"](c)
	close(block)

	c.want(grantOf("a", 1)).readToEOF()
	if got := r.sessions.Stats().GrantsRevoked; got != 0 {
		t.Errorf("%d grants were revoked, want none", got)
	}
}

func TestHalfClosedClientIsNotToldThatAnUnconfirmedRevokeHasWorked(t *testing.T) {
	r := start(t)
	r.fake.cutOff = true
	block, entered := make(chan struct{}), make(chan struct{}, 9)
	r.fake.before = func() { entered <- struct{}{}; <-block }
	b := r.dial(t).send("SEM.ACQUIRE k HOLDER b CAPACITY 1 PERSIST")
	<-entered
	b.CloseWrite(t)
	close(block)
	b.want("-UNCERTAIN holder b ")
}

func TestRevokedGrantKeepsThePositionOfANamedHolder(t *testing.T) {
	r := start(t)
	for _, holder := range []string{"HOLDER named", ""} {
		c := r.pipe(t).send("SEM.ACQUIRE k CAPACITY 1 " + holder)
		r.waitFor(t, "k", 1, 0)
		c.Close()
		r.waitFor(t, "k", 0, 0)
	}
	if got, want := r.fake.absent, []string{"named"}; !slices.Equal(got, want) {
		t.Errorf("positions kept: got %v, want %v", got, want)
	}
}

func TestClientThatNeverReadsIsDisconnected(t *testing.T) {
	r := start(t, func(c *Config) { c.WriteTimeout = 50 * time.Millisecond })
	c := r.dial(t)
	stuck := strings.Repeat(request("ECHO", strings.Repeat("x", 100_000)), 1000)
	if _, err := io.WriteString(c, stuck); err == nil {
		t.Errorf("the server buffered 100 MB of replies for a client that does not read")
	}
	testutil.Until(t, "the connection is closed", func() bool { return len(r.allConns()) == 0 })
}

func TestLogOfStalledClientsIsRateLimited(t *testing.T) {
	var log testutil.LogBuffer
	inBubble(t, func(t *testing.T, r *testServer) {
		r.fake.Do([]semaphore.Request{semaphore.Create{Key: "k"}})
		for range 10 {
			r.pipe(t).send("PING")
			r.pipe(t).do("SEM.ACQUIRE k WAIT 1 ASYNC tag")
		}
		time.Sleep(time.Minute)
	}, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })

	if log.Count("is not reading") != 1 || log.Count("is not fetching") != 1 {
		t.Errorf("want one line for each reason, got:\n%s", log.String())
	}
}

func TestOnlyUnwrittenGrantsAreRevoked(t *testing.T) {
	size := len(grantOf("a", 1))
	for written, want := range map[int][]string{0: {"a", "b"}, 1: {"b"}, size: {"b"}, size + 1: nil} {
		inBubble(t, func(t *testing.T, r *testServer) {
			c := r.pipe(t).raw(request("SEM.ACQUIRE k HOLDER a CAPACITY 2") + request("SEM.ACQUIRE k HOLDER b"))
			io.ReadFull(c.Conn, make([]byte, written))
			c.Close()
			synctest.Wait()
			if got := r.fake.revoked; !slices.Equal(got, want) {
				t.Errorf("%d bytes written: revoked %v, want %v", written, got, want)
			}
		})
	}
}
