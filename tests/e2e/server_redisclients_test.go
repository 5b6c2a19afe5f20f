package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/terminal"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// redisCLI is redis-cli in a terminal.
type redisCLI struct {
	*terminal.Terminal
	t    *testing.T
	addr string
}

func startRedisCLI(t *testing.T, n *testserver.Node, flags string) *redisCLI {
	t.Helper()
	cli := &redisCLI{terminal.New(t, append(os.Environ(), "HOME="+t.TempDir())), t, n.Addr}
	host, port, _ := strings.Cut(n.Addr, ":")
	cli.Start(150, 24, "redis-cli -h "+host+" -p "+port+" "+flags)
	cli.awaitPrompt()
	return cli
}

// awaitPrompt waits for a new prompt and returns the screen. redis-cli discards input before its prompt.
func (cli *redisCLI) awaitPrompt() string {
	cli.t.Helper()
	var screen string
	testutil.Await(cli.t, func() error {
		screen = strings.TrimSpace(cli.Tmux("capture-pane", "-p"))
		if screen != cli.addr+">" && !strings.HasSuffix(screen, "\n"+cli.addr+">") {
			return fmt.Errorf("got this screen, want a prompt at its end:\n%s", screen)
		}
		return nil
	})
	return screen
}

func TestServerGreetsRedisCLIWithoutAWarning(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	for _, flags := range []string{"", "-2", "-3"} {
		cli := startRedisCLI(t, n, flags)
		cli.Enter("PING")
		cli.Await("PONG")
		if got, want := cli.awaitPrompt(), n.Addr+"> PING\nPONG\n"+n.Addr+">"; got != want {
			t.Errorf("redis-cli %s: got %q, want %q", flags, got, want)
		}
	}
}

func TestServerGivesRedisCLICompletionsAndHints(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	const hint = "SEM.ACQUIRE key [HOLDER id] [PERMITS n] [LEASE ms|PERSIST] [WAIT ms] [ASYNC tag] [CAPACITY n] [LABEL text] [FRESH]"
	for _, flags := range []string{"", "-3"} {
		cli := startRedisCLI(t, n, flags)

		// redis-cli 8.8 shows a hint only after the space.
		cli.Press("sem.a", "Tab", "Space")
		cli.Await("> " + hint)
		cli.Press("pool")
		cli.Await("> SEM.ACQUIRE pool ", "[HOLDER id]")
		cli.Press(" CAPACITY 1 HOLDER me", "Enter")
		cli.Await(`1) "me"`, "(integer) 0")
		cli.awaitPrompt()

		// Subcommands are completed too, and the help comes from the server.
		cli.Press("SEM.NODE TR", "Tab", "Space")
		cli.Await("> SEM.NODE TRANSFER [node]")
		cli.Press("C-u")
		cli.awaitPrompt()
		cli.Enter("help sem.check")
		cli.Await("SEM.CHECK key holder token", "summary: Checks whether the grant with this fencing token is still held.", "group: semaphore")
		cli.awaitPrompt()
		cli.Enter("help sem.scan")
		cli.Await("SEM.SCAN cursor [MATCH pattern] [COUNT n]")
	}
}

// runRedisCLI runs one command and returns its output.
func runRedisCLI(t *testing.T, addr string, args ...string) string {
	t.Helper()
	i := strings.LastIndexByte(addr, ':')
	out, err := exec.CommandContext(t.Context(), "redis-cli",
		append([]string{"-h", strings.Trim(addr[:i], "[]"), "-p", addr[i+1:]}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Sprintf("%s%v", out, err)
	}
	return strings.TrimSpace(string(out))
}

func TestServerAcceptsRedisCLIWithCertificates(t *testing.T) {
	t.Parallel()
	ca := testutil.NewAuthority(t)
	server, clientFiles := ca.Issue(t, "127.0.0.1", "::1"), ca.Issue(t, "me")
	for _, listen := range []string{"127.0.0.1", "::1"} {
		n := testserver.Config{Flags: append(tlsFlags(server), "--tls-client-ca", server.Authority)}.New(t)
		n.Addr = testserver.FreeAddrOn(t, listen)
		n.Start()
		trust := []string{"--tls", "--cacert", clientFiles.Authority}
		withCert := append(trust, "--cert", clientFiles.Certificate, "--key", clientFiles.Key)

		if got, want := runRedisCLI(t, n.Addr, append(withCert, "SEM.CREATE", "pool", "2")...), "OK"; got != want {
			t.Errorf("%s: got %q, want %q", listen, got, want)
		}
		if got, want := runRedisCLI(t, n.Addr, append(withCert, "-3", "SEM.ACQUIRE", "pool", "HOLDER", "me")...), "me"; !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want a grant to %q", listen, got, want)
		}
		if got, want := runRedisCLI(t, n.Addr, append(trust, "PING")...), "certificate required"; !strings.Contains(got, want) && !strings.Contains(got, "Server closed") {
			t.Errorf("%s, no certificate: got %q, want %q", listen, got, want)
		}
		if got, want := runRedisCLI(t, n.Addr, "PING"), "this port requires TLS"; !strings.Contains(got, want) {
			t.Errorf("%s, no TLS: got %q, want %q", listen, got, want)
		}
	}
}

// After its read timeout, go-redis closes the connection and sends the command again.
func TestServerKeepsThePositionOfGoRedisAcrossRetries(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	c := redis.NewClient(&redis.Options{Addr: n.Addr, ReadTimeout: time.Second, MaxRetries: 100})
	defer c.Close()
	holder := n.Dial()
	holder.Acquire("pool", "HOLDER", "holder", "CAPACITY", 1, "PERSIST")
	done := make(chan error, 1)
	go func() { done <- c.Do(t.Context(), "SEM.ACQUIRE", "pool", "HOLDER", "first", "WAIT", 600_000).Err() }()
	holder.AwaitWaiters("pool", 1)
	n.Dial().MustSend("SEM.ACQUIRE", "pool", "HOLDER", "second", "WAIT", 600_000)
	holder.AwaitWaiters("pool", 2)

	dials := c.PoolStats().Misses
	testutil.Until(t, "go-redis has reconnected twice", func() bool { return c.PoolStats().Misses >= dials+2 })
	testutil.Until(t, "it is first again", func() bool { return holder.MustDo("SEM.POSITION", "pool", "first") == int64(1) })

	holder.Want(1, "SEM.CANCEL", "pool", "second")
	holder.Want(1, "SEM.RELEASE", "pool", "holder")
	if err := <-done; err != nil {
		t.Errorf("got %v, want a grant", err)
	}
}
