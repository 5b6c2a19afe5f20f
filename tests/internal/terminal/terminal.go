// Package terminal runs programs in a terminal that tests can look at: a tmux session of its own.
package terminal

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

// Terminal is a session. Its methods are for the test's own goroutine.
type Terminal struct {
	Socket string // of tmux, in a folder of its own

	t   testing.TB
	env []string
}

// New prepares a session for the length of the test, with this environment. Nothing runs in it yet.
func New(t testing.TB, env []string) *Terminal {
	t.Helper()
	return &Terminal{
		t: t, Socket: filepath.Join(t.TempDir(), "tmux"),
		env: append(env, "TERM=xterm-256color", "LC_ALL=C.UTF-8"),
	}
}

// Start runs a shell command in a screen of that size. The session ends with the test.
func (term *Terminal) Start(width, height int, command string) {
	term.t.Helper()
	term.Tmux("-f", "/dev/null", "new-session", "-d", "-x", fmt.Sprint(width), "-y", fmt.Sprint(height), command)
	term.t.Cleanup(func() { term.Tmux("kill-server") })
}

// Tmux carries out a command of tmux and returns what it prints.
func (term *Terminal) Tmux(args ...string) string {
	term.t.Helper()
	c := exec.Command("tmux", append([]string{"-S", term.Socket}, args...)...)
	c.Env = term.env
	out, err := c.CombinedOutput()
	if err != nil {
		term.t.Fatalf("tmux %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// Press sends keys, by tmux's names.
func (term *Terminal) Press(keys ...string) {
	term.t.Helper()
	term.Tmux(append([]string{"send-keys"}, keys...)...)
}

// Enter types a line.
func (term *Terminal) Enter(line string) {
	term.t.Helper()
	term.Press(line, "Enter")
}

// Await waits until the screen shows all of these, and returns it.
func (term *Terminal) Await(texts ...string) string {
	term.t.Helper()
	var screen string
	testutil.Await(term.t, func() error {
		screen = term.Tmux("capture-pane", "-p")
		for _, text := range texts {
			if !strings.Contains(screen, text) {
				return fmt.Errorf("got this screen, want %q on it:\n%s", text, screen)
			}
		}
		return nil
	})
	return screen
}
