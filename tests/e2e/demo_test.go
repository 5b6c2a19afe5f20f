package e2e

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testing/terminal"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// TestDemo tests examples/pods. Its subtests are not parallel, because each starts hundreds of processes.
func TestDemo(t *testing.T) {
	t.Parallel()
	t.Run("OutputInAPipe", demoOutputInAPipe)
	t.Run("CtrlCInATerminal", demoCtrlCInATerminal)
	t.Run("ServesTheConsoleUntilSIGTERM", demoServesTheConsoleUntilSIGTERM)
	t.Run("EndsWhenItsPipeIsClosed", demoEndsWhenItsPipeIsClosed)
}

// newDemo returns the command of the demo. When the test ends, the demo must have left no file and no process behind.
func newDemo(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	testserver.Build(t, "cmd/semctl")
	bin := filepath.Dir(testserver.Build(t, "cmd/semserver"))
	cmd := exec.Command(testserver.Build(t, "examples/pods"), append(args, "-bin", bin)...)

	// Every process of the demo inherits this variable, so it also identifies them.
	temp := t.TempDir()
	variable := "TMPDIR=" + temp
	cmd.Env = append(os.Environ(), variable)

	t.Cleanup(func() {
		if left, _ := filepath.Glob(temp + "/semserver*"); len(left) > 0 {
			t.Errorf("the demo has left %v", left)
		}
		testutil.Until(t, "all processes of the demo have exited", func() bool { return !anyProcessHas(variable) })
	})
	return cmd
}

// anyProcessHas reports whether a process has this NAME=VALUE in its environment.
func anyProcessHas(variable string) bool {
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, file := range files {
		environment, _ := os.ReadFile(file) // the process may be gone, or another user's
		if bytes.Contains(environment, []byte(variable+"\x00")) {
			return true
		}
	}
	return false
}

// startUntil starts the demo, and reads its output up to the first line that contains text.
func startUntil(t *testing.T, cmd *exec.Cmd, text string) (line string, rest io.ReadCloser) {
	t.Helper()
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return lines.Text(), output
		}
	}
	t.Fatalf("the demo has ended before it printed %q: %v", text, cmd.Wait())
	return "", nil
}

func demoOutputInAPipe(t *testing.T) {
	// The demo must work although the default port is taken, and the environment names another server.
	if listener, err := net.Listen("tcp", "127.0.0.1:7360"); err == nil {
		defer listener.Close()
	}
	cmd := newDemo(t)
	cmd.Env = append(cmd.Env, "SEMSERVER_REDIS=redis://127.0.0.1:1", "SEMSERVER_ADDR=127.0.0.1:1")

	output, err := cmd.CombinedOutput()

	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}

	// 40 pods are killed. On a busy machine, others lose their lease, and are restarted too.
	want := regexp.MustCompile(`(?s)Simulated:.*` +
		`crashed\. Peak load \d+, \d+ of 121 pods ready\.\n.*` +
		`stayed up\. Peak load [1-8], 121 of 121 pods ready.*` +
		`\d+ waiting.*` +
		`stayed up\. Peak load [1-8], 121 of 121 pods ready, ([4-9]\d|1\d\d) restarted\.\n.*` +
		`make run`)
	if !want.Match(output) {
		t.Errorf("the output does not match %s:\n%s", want, output)
	}
	if odd := regexp.MustCompile(`.{81}|[^ -~\n]`).Find(output); odd != nil {
		t.Errorf("got %q, want only plain ASCII within 80 columns", odd)
	}
}

func demoCtrlCInATerminal(t *testing.T) {
	cmd := newDemo(t, "-pods", "70")
	term := terminal.New(t, os.Environ())
	setTempDir := cmd.Env[len(cmd.Env)-1] // see newDemo
	run := "env"
	for _, word := range append([]string{setTempDir}, cmd.Args...) {
		run += " '" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}

	// The shell survives Ctrl-C, and then keeps the window open.
	term.Start(80, 40, "trap : INT; "+run+"; echo status $?; read line")
	term.Await("2. With semserver", "waiting")

	term.Press("C-c")

	screen := term.Await("demo: interrupted", "status 1")
	if strings.Count(screen, " waiting") != 1 {
		t.Errorf("want each drawing to replace the previous one:\n%s", screen)
	}
}

func demoServesTheConsoleUntilSIGTERM(t *testing.T) {
	cmd := newDemo(t)
	line, _ := startUntil(t, cmd, "Console:")
	defer cmd.Wait()
	defer cmd.Process.Signal(syscall.SIGTERM)

	response, err := http.Get(strings.Fields(line)[1])

	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("got %s from the console", response.Status)
	}
}

func demoEndsWhenItsPipeIsClosed(t *testing.T) {
	cmd := newDemo(t, "-pods", "30")
	_, output := startUntil(t, cmd, "Console:")

	output.Close()

	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 1 {
		t.Errorf("got %v, want exit status 1", err)
	}
}
