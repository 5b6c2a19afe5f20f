package server

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/testutil"
)

// withPassword requires the password "sesame".
func withPassword(c *Config) {
	c.Users = &Users{}
	c.Users.store(acl.DefaultOnly("sesame"))
}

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

func TestFailedLoginLogIsRateLimited(t *testing.T) {
	var log testutil.LogBuffer
	r := start(t, withPassword, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c := r.dial(t)
	for range 100 {
		c.send("AUTH sesam").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
		c.send("AUTH opensesame x").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `msg="authentication failed" client=`+c.LocalAddr().String()+" user=default") {
		t.Errorf("got %s, want one line that names client and user", got)
	}
	if n := metricValue(r.metrics.errors.WithLabelValues("WRONGPASS")); n != 200 {
		t.Errorf("%v failures counted, want 200", n)
	}
	r.loginLog.last = time.Now().Add(-logInterval)
	c.do("AUTH opensesame x")
	if got := log.String(); !strings.Contains(got, "user=(unknown) suppressed=199") || strings.Contains(got, "opensesame") {
		t.Errorf("got %s, want a second line with the count and without the unknown name", got)
	}
}
