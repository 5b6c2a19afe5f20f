package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/terminal"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// interactive is redis-cli in a terminal.
type interactive struct {
	*terminal.Terminal
	t    *testing.T
	addr string
}

func startRedisCLI(t *testing.T, n *testserver.Node, flags string) *interactive {
	t.Helper()
	cli := &interactive{terminal.New(t, append(os.Environ(), "HOME="+t.TempDir())), t, n.Addr}
	host, port, _ := strings.Cut(n.Addr, ":")
	cli.Start(150, 24, "redis-cli -h "+host+" -p "+port+" "+flags)
	cli.awaitPrompt()
	return cli
}

// awaitPrompt waits for a new prompt and returns the screen. redis-cli discards input before its prompt.
func (cli *interactive) awaitPrompt() string {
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
	const hint = "SEM.ACQUIRE key [HOLDER id] [PERMITS n] [LEASE ms|PERSIST] [WAIT ms] [ASYNC tag] [CAPACITY n] [LABEL text] [FRESH] [SLOTS]"
	for _, flags := range []string{"", "-3"} {
		cli := startRedisCLI(t, n, flags)

		cli.Press("sem.a", "Tab")
		cli.Await("> " + hint)
		cli.Press(" pool")
		cli.Await("> SEM.ACQUIRE pool ", "[HOLDER id]")
		cli.Press(" CAPACITY 1 HOLDER me", "Enter")
		cli.Await(`1) "me"`, "(integer) 0")
		cli.awaitPrompt()

		// Subcommands are completed too, and the help comes from the server.
		cli.Press("SEM.NODE TR", "Tab")
		cli.Await("> SEM.NODE TRANSFER [node]")
		cli.Press("C-u")
		cli.awaitPrompt()
		cli.Enter("help sem.check")
		cli.Await("SEM.CHECK key holder token", "summary: Checks whether the grant with this token is still held.", "group: semaphore")
		cli.awaitPrompt()
		cli.Enter("help sem.scan")
		cli.Await("SEM.SCAN cursor [MATCH pattern] [COUNT n]")
	}
}
