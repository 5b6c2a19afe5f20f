package server

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/loglimit"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func withPassword(c *Config) { c.Users = session.FixedUsers(acl.Passwords{Default: "sesame"}) }

// login connects as a user whose password is "sesame".
func (r *testServer) login(t testing.TB, user string) *client {
	t.Helper()
	return r.dial(t).send("AUTH", user, "sesame").want("+OK\r\n")
}

func TestHelloIsAtomic(t *testing.T) {
	c := start(t, withPassword).dial(t)
	if got := c.do("HELLO 3"); !strings.HasPrefix(got, "-NOAUTH HELLO must be called with the client already authenticated") {
		t.Errorf("got %q", got)
	}
	c.send("HELLO 3 AUTH default wrong SETNAME me").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
	c.send("HELLO 3 SETNAME me AUTH default sesame NONSENSE").want("-ERR Syntax error in HELLO option 'NONSENSE'\r\n")
	c.send("HELLO 3 AUTH default wrong auth default sesame").want("-ERR AUTH is given twice\r\n")
	c.send("HELLO 4 AUTH default sesame").want("-NOPROTO unsupported protocol version\r\n")
	c.send("PING").want("-NOAUTH Authentication required.\r\n")
	c.send("AUTH sesame").want("+OK\r\n")
	c.send("CLIENT GETNAME").want("$-1\r\n")
	if got := c.do("HELLO 3 AUTH default sesame SETNAME me"); !strings.HasPrefix(got, "%7\r\n$6\r\nserver\r\n$9\r\nsemserver\r\n$7\r\nversion\r\n$5\r\n7.4.0\r\n$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:") {
		t.Errorf("got %q", got)
	}
	c.send("CLIENT GETNAME").want("$2\r\nme\r\n")
	if got := c.do("HELLO 2"); !strings.HasPrefix(got, "*14\r\n") {
		t.Errorf("got %q", got)
	}
}

func TestHelloAuthenticatesPipelinedCommands(t *testing.T) {
	c := start(t, withPassword).dial(t)
	c.raw(request("HELLO", "3", "AUTH", "default", "sesame") + request("PING"))
	if got := c.reply(); !strings.HasSuffix(got, "$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n") {
		t.Errorf("got %q", got)
	}
	c.want("+PONG\r\n")
}

const wrongPass = "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

func TestFailedLoginLogIsRateLimited(t *testing.T) {
	var log testutil.LogBuffer
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t)
		for range 10 {
			c.send("AUTH sesam").want(wrongPass)
			c.send("AUTH opensesame x").want(wrongPass)
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `msg="authentication failed" client=pipe user=default`) {
			t.Errorf("got %s, want one line that names client and user", got)
		}
		if n := r.metric(t, "errors_total WRONGPASS"); n != 20 {
			t.Errorf("%v failures counted, want 20", n)
		}

		time.Sleep(loglimit.Interval)
		c.do("AUTH opensesame x")
		if got := log.String(); !strings.Contains(got, "user=(unknown) suppressed=19") || strings.Contains(got, "opensesame") {
			t.Errorf("got %s, want a second line with the count and without the unknown name", got)
		}
	}, withPassword, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
}

func TestOnlyWrongPasswordsAreDelayed(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		began := time.Now()
		c := r.pipe(t).raw(strings.Repeat(request("AUTH guess"), 9) + request("AUTH sesame"))
		c.want(strings.Repeat(wrongPass, 9) + "+OK\r\n")

		if got, want := time.Since(began), 9*session.WrongPasswordDelay; got != want {
			t.Errorf("9 wrong passwords and a right one took %v, want %v", got, want)
		}
	}, withPassword)
}

const noAuth = "-NOAUTH Authentication required.\r\n"

func TestCommandsBeforeLoginAreDelayedAfterTheFirstTen(t *testing.T) {
	for input, reply := range map[string]string{
		"x\n":          noAuth,
		"RESET\n":      "+RESET\r\n",
		"HELLO 4\n":    "-NOPROTO unsupported protocol version\r\n",
		"AUTH a b c\n": "-ERR syntax error\r\n",
		"\n":           "",
		"*0\r\n":       "",
		"*-1\r\n":      "",
	} {
		inBubble(t, func(t *testing.T, r *testServer) {
			began := time.Now()
			c := r.pipe(t)
			go io.WriteString(c, strings.Repeat(input, 14)+"AUTH sesame\n"+strings.Repeat("PING\n", 20))

			c.want(strings.Repeat(reply, 10))
			if got := time.Since(began); got != 0 {
				t.Errorf("%q: the first ten took %v, want no delay", input, got)
			}
			c.want(strings.Repeat(reply, 4) + "+OK\r\n" + strings.Repeat("+PONG\r\n", 20))
			if got, want := time.Since(began), 5*session.WrongPasswordDelay; got != want {
				t.Errorf("%q: four more and the login took %v, want %v", input, got, want)
			}
		}, withPassword)
	}
}

// The test counts the server's work, because the time of a renewal would depend on the machine.
func TestFloodWithoutALoginCausesLittleWork(t *testing.T) {
	const strangers = 40
	r := start(t, withPassword)
	holder := r.login(t, "default")
	holder.send("SEM.CREATE k 1").want("+OK\r\n")
	holder.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))

	began := time.Now()
	for range strangers {
		c := r.dial(t).noTimeout()
		go io.Copy(io.Discard, c)
		go io.WriteString(c, strings.Repeat("x\n", 100_000))
	}
	testutil.Until(t, "the flood is past its free commands", func() bool {
		holder.send("SEM.RENEW k a LEASE 30000").want(":30000\r\n")
		return r.metric(t, "errors_total NOAUTH") > 2*strangers*freeCommands
	})

	got := int(r.metric(t, "errors_total NOAUTH"))
	limit := strangers * (freeCommands + int(time.Since(began)/session.WrongPasswordDelay))
	if got > limit {
		t.Errorf("the server has answered %d commands, want at most %d", got, limit)
	}
}

func TestWrongPasswordWaitsOnce(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		began := time.Now()
		c := r.pipe(t)
		for range 20 {
			c.send("AUTH guess").want(wrongPass)
		}
		if got, want := time.Since(began), 20*session.WrongPasswordDelay; got != want {
			t.Errorf("20 wrong passwords took %v, want %v", got, want)
		}
	}, withPassword)
}

// A pool may reset a connection and log in again each time that it lends it.
func TestEachLoginHasItsOwnFreeCommands(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		began := time.Now()
		c := r.pipe(t)
		for range 20 {
			for range 9 {
				c.send("PING").want(noAuth)
			}
			c.send("AUTH sesame").want("+OK\r\n")
			c.send("RESET").want("+RESET\r\n")
		}
		if got := time.Since(began); got != 0 {
			t.Errorf("took %v, want no delay", got)
		}
	}, withPassword)
}

func TestNothingIsDelayedWithoutAPassword(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		began := time.Now()
		c := r.pipe(t)
		for range 20 {
			c.raw("\nRESET\n").want("+RESET\r\n")
		}
		if got := time.Since(began); got != 0 {
			t.Errorf("took %v, want no delay", got)
		}
	})
}

func TestDelayedPipelineEndsWithTheTimeToLogIn(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		began := time.Now()
		c := r.pipe(t).noTimeout()
		go io.WriteString(c, strings.Repeat("x\n", 4000)+"AUTH sesame\nQUIT\n")

		if strings.Contains(c.readToEOF(), "+OK") {
			t.Error("the client has logged in")
		}
		if got, want := time.Since(began), r.cfg.HandshakeTimeout+session.WrongPasswordDelay; got != want {
			t.Errorf("closed after %v, want %v", got, want)
		}
	}, withPassword)
}

func TestDelayedPipelineEndsAtShutdown(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t)
		go io.WriteString(c, strings.Repeat("x\n", 1000))
		c.want(strings.Repeat(noAuth, freeCommands))

		go r.Shutdown(t.Context())
		if got := strings.Count(c.readToEOF(), noAuth); got > 0 {
			t.Errorf("got %d more replies, want none", got)
		}
	}, withPassword)
}

func TestStrangersDoNotReachTheBackend(t *testing.T) {
	r := start(t, withPassword)
	for _, cmd := range command.Runnable(r.commands.All()) {
		words := append(strings.Split(cmd.FullName(), "|"), "k", "1", "1")[:max(cmd.Arity(), -cmd.Arity())]
		got := r.dial(t).do(words...)
		if !cmd.Has(command.NoAuth) && !strings.Contains(got, "NOAUTH") {
			t.Errorf("%s: got %q", cmd.FullName(), got)
		}
	}
	if calls := r.fake.batchSizes(); len(calls) > 0 {
		t.Errorf("the backend was called %d times", len(calls))
	}
}
