package e2e

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/terminal"
)

// shell opens an interactive bash whose prompt shows the last exit status.
func (s *jobServer) shell() *terminal.Terminal {
	term := terminal.New(s.t, semctlEnv(s.t, s.Addr))
	term.Start(80, 24, `HISTFILE= PS1='[$?] ' exec bash --norc -i`)
	term.Await("[0]")
	return term
}

// foreground resumes the stopped semctl. It waits until bash has left its line editor, in whose terminal mode
// Enter would not end a line for the job.
func foreground(term *terminal.Terminal) {
	term.Enter("fg")
	term.Await("fg\nsemctl run")
}

func TestSemctlStatusLineIsErasedWhenJobStarts(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	release := s.occupy()
	term := s.shell()
	term.Enter("semctl run --sem jobs -- true &")
	term.Await("position 1 of 1")
	term.Enter("semctl run --sem jobs -- echo working")
	term.Await("position 2 of 2", "…")
	release()
	// In the background, semctl prints whole lines and erases nothing.
	if screen := term.Await("\nworking", "position 1 of 1"); strings.Contains(screen, "position 2 of 2") {
		t.Errorf("the status line is still visible:\n%s", screen)
	}
}

func TestSemctlJobControl(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	term := s.shell()
	term.Enter(`semctl run --sem jobs --lease 1h -- sh -c 'trap "exit 4" INT; while read a; do echo got $a; done'`)
	s.await("in_use", 1)
	term.Enter("x")
	term.Await("got x")
	term.Press("C-z")
	term.Await("Stopped")
	foreground(term)
	term.Enter("y")
	term.Await("got y")
	term.Press("C-c")
	term.Await("[4]")
	s.wantIdle()
}

func TestSemctlBackgroundJobStopsWhenItReads(t *testing.T) {
	t.Parallel()
	term := startJobServer(t).shell()
	term.Enter("set -b; semctl run --sem jobs --lease 1h -- sh -c 'read a; exit $a' &")
	term.Await("Stopped")
	foreground(term)
	term.Enter("5")
	term.Await("[5]")
}

func TestSemctlJobPromptsWhileStdinIsRedirected(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	term := s.shell()
	term.Enter("semctl run --sem jobs -- sh -c 'read a </dev/tty; exit $a' </dev/null")
	s.await("in_use", 1)
	term.Enter("5")
	term.Await("[5]")
}

func TestSemctlTerminalIsRestoredIfJobCannotStart(t *testing.T) {
	t.Parallel()
	term := startJobServer(t).shell()
	term.Enter("cd " + t.TempDir() + "; touch empty; chmod +x empty; sh -c 'semctl run --sem jobs ./empty; read a; exit $a'")
	term.Await("exec format error")
	term.Enter("5")
	term.Await("[5]")
}

func TestSemctlReportOfLeftoversDoesNotSuspendIt(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	term := s.shell()
	term.Enter(`stty tostop; semctl run --sem jobs --grace 500ms -- sh -c 'trap "" TERM; sleep 300 & exit 3'; echo result $?`)
	term.Await("the command exited", "result 3")
	s.wantIdle()
}

func TestSemctlCtrlCEndsWaitForLeftover(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	term := s.shell()
	term.Enter(`stty tostop; semctl run --sem jobs -- sh -c 'timeout 300 sleep 300 &'`)
	term.Await("waiting for process")
	term.Press("C-c")
	term.Await("[130]")
	s.wantIdle()
}

func TestSemctlCtrlCEndsTheScriptToo(t *testing.T) {
	t.Parallel()
	const sleeper = ` -- sh -c 'echo began; exec sleep 300'`
	for name, tt := range map[string]struct{ shell, line, began string }{
		"the job has the terminal": {"bash", "semctl run --sem free --capacity 1" + sleeper, "began"},
		"in sh":                    {"sh", "semctl run --sem free --capacity 1" + sleeper, "began"},
		"semctl has the terminal":  {"bash", "semctl run --sem free --capacity 1" + sleeper + " </dev/null", "began"},
		"in the queue":             {"bash", "semctl run --sem jobs -- true", "position 1"},
		"waiting for a leftover":   {"bash", "semctl run --sem free --capacity 1 -- sh -c 'sleep 300 &'", "waiting for process"},
		"just after the command":   {"bash", `semctl run --sem free --capacity 1 -- sh -c 'sleep 300 & (sleep 0.2; echo began) &'`, "began"},
		"in the grace period":      {"bash", `semctl run --sem free --capacity 1 -- sh -c 'trap "" TERM; sleep 300 & exit 3'`, "stopping"},
		"another command":          {"bash", "semctl delete jobs", "Really delete"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startJobServer(t)
			s.occupy()
			s.do("SEM.CREATE", "free", 1)
			term := s.shell()
			term.Enter(tt.shell + " " + tempFile(t, tt.line+"\nexit 9"))
			term.Await(tt.began)

			term.Press("C-c")

			term.Await("[130]")
			s.on("free").wantIdle()
		})
	}
}

func TestSemctlRelaysNoSIGINTOfItsOwn(t *testing.T) {
	t.Parallel()
	term := startJobServer(t).shell()
	term.Enter("sh " + tempFile(t, "semctl run --sem jobs --signal INT --time-limit 1s -- sleep 300\nexit 9"))
	term.Await("[9]")
}

func TestSemctlConfirmationPrompt(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for _, tc := range []struct{ keys, want string }{{"Enter", "[64]"}, {"C-c", "[130]"}, {"y Enter", "deleted"}} {
		term := s.shell()
		term.Enter("semctl delete jobs")
		term.Await("Really delete jobs (0 of 1 permits held, 0 waiting)? [y/N]")
		term.Press(strings.Fields(tc.keys)...)
		term.Await(tc.want)
	}
}

func TestSemctlReleasesNothingOfAHostThatRenews(t *testing.T) {
	t.Parallel()
	const silent, renewing = "batch-1-7-0123456789abcdef", "batch-1-8-0123456789abcdef"
	for mode, s := range map[string]*jobServer{"cluster": startEmptyJobServer(t), "redis": startJobServerOnRedis(t)} {
		t.Log(mode)
		s.do("SEM.ACQUIRE", "a", "CAPACITY", 1, "HOLDER", silent, "LEASE", 600_000)
		s.do("SEM.ACQUIRE", "b", "CAPACITY", 1, "HOLDER", renewing, "LEASE", 600_000)
		for _, renews := range []bool{true, false} {
			term := s.shell()
			term.Enter("semctl release --host batch-1")
			term.Await(silent, "Switch it off first", "Really release these grants of host batch-1 (2)? [y/N]")
			want := "2 of 2 grants released"
			if renews {
				s.do("SEM.RENEW", "b", renewing)
				want = "host batch-1 is alive"
			}
			term.Press("y", "Enter")
			term.Await(want)
		}
	}
}

func TestSemctlOutageIsReportedWhileRetrying(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	s.Kill()
	term := s.shell()
	term.Enter("semctl list --timeout 1m")
	term.Await("retrying for up to 1m")
	s.Start()
	term.Await("CAPACITY")
}
