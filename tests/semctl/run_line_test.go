package semctl

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/terminal"
)

// says waits until semctl has said something that matches.
func (g *guarded) says(pattern string) {
	g.t.Helper()
	want := regexp.MustCompile(pattern)
	testutil.Await(g.t, func() error {
		if got := g.stderr.String(); !want.MatchString(got) {
			return fmt.Errorf("stderr: got %q, want a match of %s", got, want)
		}
		return nil
	})
}

func TestWhoeverWaitsIsToldWhoHoldsForHowLongAndTheirPlace(t *testing.T) {
	t.Parallel()
	s := start(t)
	for _, h := range []string{"pod-1", "pod-2", "pod-3"} {
		s.do("SEM.ACQUIRE", "loader", "CAPACITY", 3, "HOLDER", h, "LABEL", "nightly", "LEASE", 3600000)
	}
	first := guard(t, s.Addr, "exit 0", "--sem", "loader", "--quiet").start()
	s.await("loader", "waiters", 1)
	second := guard(t, s.Addr, "exit 0", "--sem", "loader").start()

	second.says(`^semctl: waiting for loader: place 2 of 2; held by pod-1 \(nightly\) for \d[^ ]*s, pod-2 \(nightly\) for \d[^ ]*s and 1 more; waited \d+ms of 5m\n$`)
	s.do("SEM.RELEASE", "loader", "pod-1")
	first.wants(0)
	second.wants(0)

	if got := first.stderr.String(); got != "" {
		t.Errorf("with --quiet: got %q, want nothing", got)
	}
}

func TestWhoeverWaitsForAPausedSemaphoreIsToldHowThatEnds(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.do("SEM.CREATE", "loader", 0)
	g := guard(t, s.Addr, "exit 0", "--sem", "loader").start()

	g.says(`^semctl: waiting for loader: place 1 of 1; paused, until semctl resize loader N; waited `)
	s.ok("resize", "loader", "1")
	g.wants(0)
}

func TestWhoeverGetsAPermitAtOnceIsToldNothing(t *testing.T) {
	t.Parallel()
	s := start(t)
	g := guard(t, s.Addr, "exit 0", "--sem", "loader", "--capacity", "1").start()
	g.wants(0)
	if got := g.stderr.String(); got != "" {
		t.Errorf("got %q, want nothing", got)
	}
}

func TestNamesInTheLineAreFitForATerminal(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.do("SEM.ACQUIRE", "loader", "CAPACITY", 1, "HOLDER", "a\x1b[2Jb", "LABEL", "\x1b]0;owned\a", "LEASE", 3600000)
	g := guard(t, s.Addr, "exit 0", "--sem", "loader").start()
	g.says(`held by "a\\x1b\[2Jb"`)
	if strings.ContainsAny(g.stderr.String(), "\x1b\a") {
		t.Errorf("got %q, want no control characters", g.stderr.String())
	}
	s.do("SEM.RELEASE", "loader", "a\x1b[2Jb")
	g.wants(0)
}

// shellInTerminal runs a shell script in a terminal of that size, for the length of the test.
func (s *server) shellInTerminal(width, height int, script string) *terminal.Terminal {
	s.t.Helper()
	term := terminal.New(s.t, environment())
	file := term.Socket + ".sh"
	if err := os.WriteFile(file, []byte("export SEMCTL_ADDR="+s.Addr+"\n"+script), 0o600); err != nil {
		s.t.Fatal(err)
	}
	term.Start(width, height, "sh "+file)
	return term
}

func TestTerminalShowsTheLineInPlaceAndTakesItAway(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.do("SEM.ACQUIRE", "loader", "CAPACITY", 1, "HOLDER", "pod-1", "LEASE", 3600000)
	term := s.shellInTerminal(70, 12, `semctl run --sem loader -- sh -c 'echo "the job"'; echo "ended with $?"; exec cat`)

	screen := term.Await("place 1 of 1; held by pod-1")
	if got := len(strings.Split(strings.TrimSpace(screen), "\n")); got != 1 {
		t.Errorf("got %d lines, want one that is cut to the width:\n%s", got, screen)
	}
	term.Await("…")
	s.do("SEM.RELEASE", "loader", "pod-1")

	screen = term.Await("the job", "ended with 0")
	if strings.Contains(screen, "waiting") {
		t.Errorf("got this screen, want the line of the wait gone:\n%s", screen)
	}
}

func TestCommandHasTheTerminal(t *testing.T) {
	t.Parallel()
	s := start(t)
	term := s.shellInTerminal(80, 12, `semctl run --sem loader --capacity 1 -- sh -c 'trap "echo got INT; exit 4" INT
printf "name? "; read name; echo "hello $name"; while :; do sleep 0.02; done'; echo "ended with $?"; exec cat`)
	term.Await("name?")
	term.Enter("world")
	term.Await("hello world")

	term.Press("C-c")

	term.Await("got INT", "ended with 4")
	s.free("loader")
}

// bash is a shell with job control in a terminal.
func (s *server) bash() *terminal.Terminal {
	s.t.Helper()
	term := s.shellInTerminal(80, 24, "PS1='ready$ ' exec bash --norc -i")
	term.Await("ready$")
	return term
}

// backInShell checks that the shell has its terminal back, and that everything has been given back.
func (s *server) backInShell(term *terminal.Terminal) {
	s.t.Helper()
	s.await("loader", "in_use", 0)
	term.Enter("echo still-$((6*7))")
	term.Await("still-42")
	s.free("loader")
}

func TestCommandIsStoppedAndContinuedFromItsTerminal(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.ok("create", "loader", "1")
	term := s.bash()
	term.Enter("semctl run --sem loader --capacity 1 --lease 1h -- sh -c 'read a; echo one $a; read b; echo two $b'")
	s.await("loader", "in_use", 1)
	term.Enter("x")
	term.Await("one x")

	term.Press("C-z")
	term.Await("Stopped")
	term.Enter("echo here-$((6*7))")
	term.Await("here-42")
	term.Enter("fg")
	term.Await("fg")
	term.Enter("y")

	term.Await("two y")
	s.backInShell(term)
}

func TestWhoeverWaitsInTheBackgroundLeavesTheTerminalToItsShell(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.do("SEM.ACQUIRE", "loader", "CAPACITY", 1, "HOLDER", "pod-1", "LEASE", 3600000)
	term := s.bash()
	term.Enter("semctl run --sem loader -- true &")
	term.Await("place 1 of 1; held by pod-1")
	term.Enter("semctl run --sem loader -- echo in-front")
	term.Await("place 2 of 2")

	s.do("SEM.RELEASE", "loader", "pod-1")

	screen := term.Await("\nin-front")
	if !strings.Contains(screen, "\nsemctl run --sem loader -- echo in-front") || strings.Contains(screen, "place 2 of 2") {
		t.Errorf("got this screen, want what was typed in a line of its own, and that of the wait gone:\n%s", screen)
	}
}

func TestCommandInTheBackgroundGetsTheTerminalWithTheShellsLeave(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.ok("create", "loader", "1")
	term := s.bash()
	term.Enter("set -b; semctl run --sem loader --lease 1h -- sh -c 'read a; echo got $a' &")
	term.Await("Stopped")

	term.Enter("fg")
	term.Await("fg")
	term.Enter("x")

	term.Await("got x")
	s.backInShell(term)
}
