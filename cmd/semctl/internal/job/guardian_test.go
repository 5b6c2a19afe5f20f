//go:build unix

package job

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

// group starts a process in a group of its own.
func group(t *testing.T) *exec.Cmd {
	t.Helper()
	c := exec.CommandContext(t.Context(), "sleep", "1000")
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestGuardianKillsTheGroupWhenItsInputEnds(t *testing.T) {
	c := group(t)
	Guard(strings.NewReader(fmt.Sprintln(target, -c.Process.Pid)))
	_ = c.Wait() // the state tells
	if s := c.ProcessState.Sys().(syscall.WaitStatus); s.Signal() != syscall.SIGKILL {
		t.Errorf("got %v, want it killed", c.ProcessState)
	}
}

func TestGuardianKillsTheGroupThatIsNotAllowedToGoOn(t *testing.T) {
	c := group(t)
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = errors.Join(out.Close(), in.Close()) }()
	if _, err := fmt.Fprintf(out, "kill %d\nwithin 60000\nwithin 20\n", -c.Process.Pid); err != nil {
		t.Fatal(err)
	}

	Guard(in) // whose input does not end

	_ = c.Wait() // the state tells
	if s := c.ProcessState.Sys().(syscall.WaitStatus); s.Signal() != syscall.SIGKILL {
		t.Errorf("got %v, want it killed", c.ProcessState)
	}
}

func TestGuardianKillsWhoeverCouldNotNameTheGroupInTime(t *testing.T) {
	c := group(t)
	in, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = errors.Join(out.Close(), in.Close()) }()
	if _, err := fmt.Fprintf(out, "kill %d\nwithin 20\n", c.Process.Pid); err != nil {
		t.Fatal(err)
	}

	Guard(in)

	_ = c.Wait() // the state tells
	if s := c.ProcessState.Sys().(syscall.WaitStatus); s.Signal() != syscall.SIGKILL {
		t.Errorf("got %v, want it killed", c.ProcessState)
	}
}

// We may be stopped at any moment.
func TestGuardianKnowsBeforeTheStartUntilWhenTheJobMayGoOn(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	path, _, err := Find("sleep")
	if err != nil {
		t.Fatal(err)
	}
	told := filepath.Join(t.TempDir(), "told")
	heard := func(lines int) (text string) {
		t.Helper()
		testutil.Await(t, func() error {
			got, err := os.ReadFile(told)
			if text = string(got); err == nil && strings.Count(text, "\n") != lines {
				err = fmt.Errorf("the guardian was told %q, want %d lines", got, lines)
			}
			return err
		})
		return text
	}
	var before string
	j, err := Start(Command{
		Path: path, Args: []string{"sleep", "1000"}, Until: time.Now().Add(time.Hour),
		Guardian: []string{"/bin/sh", "-c", `exec cat >"$1"`, "guardian", told},
		Ready:    func() error { before = heard(2); return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = j.Signal(syscall.SIGKILL)
		testutil.Until(t, "the job is over", func() bool { j.Reap(); _, ended := j.Ended(); return ended })
		j.Close()
	}()

	var us, left int
	if _, err := fmt.Sscanf(before, "kill %d\nwithin %d\n", &us, &left); err != nil || us != os.Getpid() || left < 3_000_000 || left > 3_600_000 {
		t.Errorf("before the start the guardian was told %q, %v, want our process and nearly an hour", before, err)
	}
	if got, want := heard(3), before+fmt.Sprintln(target, -j.PID()); got != want {
		t.Errorf("the guardian was told %q, want %q", got, want)
	}
}

func TestGuardianThatIsDismissedOrToldNothingKillsNobody(t *testing.T) {
	c := group(t)
	pid := c.Process.Pid
	for _, in := range []string{
		fmt.Sprintf("kill %d\ndone 0\n", -pid), fmt.Sprintf("kill %d\nwithin 60000\ndone 0\n", -pid),
		fmt.Sprintf("kill %d\n", pid), // it has died, since its end of the pipe is closed
		"", "x\n", "kill 1\n", "kill 0\n", "kill -1\n", "kill\n", "within 0\n", fmt.Sprintf("%d\n", pid),
	} {
		Guard(strings.NewReader(in))
	}
	if err := syscall.Kill(pid, 0); err != nil {
		t.Errorf("got %v, want it to run", err)
	}
}

func TestCommandsAreFoundAsAShellDoes(t *testing.T) {
	for name, want := range map[string]int{
		"sh": 0, "nosuchcommand": StatusNotFound, "/nosuch/file": StatusNotFound, "/": StatusNotExecutable, "": StatusNotFound,
	} {
		path, got, err := Find(name)
		if got != want || (err == nil) != (want == 0) || want == 0 && !strings.HasSuffix(path, "/sh") {
			t.Errorf("%q: got %q, status %d and %v; want status %d", name, path, got, err, want)
		}
	}
}

func TestCommandIsNotStartedWhereItMayNotBeAnyMore(t *testing.T) {
	gone := errors.New("gone")
	file := filepath.Join(t.TempDir(), "ran")
	path, _, err := Find("touch")
	if err != nil {
		t.Fatal(err)
	}

	j, err := Start(Command{Path: path, Args: []string{"touch", file}, Ready: func() error { return gone }})

	if j != nil || !errors.Is(err, gone) {
		t.Errorf("got %v, %v, want %v", j, err, gone)
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("it ran")
	}
}
