//go:build docs && linux

package docs

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/docpage"
)

// blockTimeout allows for a block that compiles both programs on a busy machine.
const blockTimeout = 5 * time.Minute

// retryTimeout is how long a command of a "retry" block may keep printing something else.
const retryTimeout = time.Minute

// elapsedLine is what redis-cli adds to a slow reply.
var elapsedLine = regexp.MustCompile(`(?m)^\(\d+\.\d+s\)$`)

func TestPages(t *testing.T) {
	for _, p := range readPages(t) {
		t.Run(p.name(), func(t *testing.T) {
			t.Parallel()
			if !slices.ContainsFunc(p.blocks, runsHere) {
				t.Skip("all blocks are skipped, or covered by other tests")
			}
			s := startSession(t, p)
			for _, b := range p.blocks {
				if err := s.runBlock(b); err != nil {
					t.Fatalf("%s:%d: %v", p.path, b.Line, err)
				}
			}
		})
	}
}

func runsHere(b docpage.Block) bool { return b.Kind != docpage.Skip && b.Kind != docpage.Covered }

// TestStepEndsAtItsFirstFailure checks the trap in session.sh, without which a page could fail unnoticed.
func TestStepEndsAtItsFirstFailure(t *testing.T) {
	s := startSession(t, page{})
	for _, commands := range []string{
		"(exit 3)\necho too far",
		"for status in 3 0; do (exit $status); echo too far; done",
		"inner() { (exit 3); echo too far; }; outer() { inner; echo too far; }; outer; echo too far",
	} {
		if output, err := s.run(commands, "3"); err != nil || output != "" {
			t.Errorf("%s: got %q, %v; want status 3 and no output", commands, output, err)
		}
	}
}

// session is the shell in which one page runs. Each call of run is one step.
type session struct {
	t        *testing.T
	shell    *exec.Cmd
	stdin    io.Writer
	statuses *bufio.Scanner    // the shell's output: one exit status for each step
	scratch  string            // has a file for each step, and one for its output
	line     int               // of the current block
	saved    int               // the number of files that save has written for the current block
	tokens   map[string]string // the real value of each token that the page has shown
}

// startSession starts a shell in a copy of the repository. All its processes end with the test.
func startSession(t *testing.T, p page) *session {
	repository, err := filepath.Abs(root)
	check(t, err)
	dir := tempDirKeptOnFailure(t)
	s := &session{t: t, scratch: filepath.Join(dir, "scratch"), tokens: map[string]string{}}
	check(t, os.Mkdir(s.scratch, 0o755))
	clone := filepath.Join(dir, "clone")
	copyRepository(t, clone)

	s.shell = exec.Command("unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc", "bash")
	s.shell.Dir = clone
	s.shell.Env = append(os.Environ(), "REPOSITORY="+repository, "SCRATCH="+s.scratch, "PAGE="+p.name())
	s.shell.Stderr = t.Output()
	stdin, err := s.shell.StdinPipe()
	check(t, err)
	stdout, err := s.shell.StdoutPipe()
	check(t, err)
	check(t, s.shell.Start())
	t.Cleanup(func() {
		// The shell has process ID 1, so the kernel kills all others when it exits.
		stdin.Close()
		s.shell.Wait()
	})

	s.stdin = stdin
	s.statuses = bufio.NewScanner(stdout)
	fmt.Fprintln(stdin, `source "$REPOSITORY/tests/docs/testdata/session.sh"`)
	return s
}

func tempDirKeptOnFailure(t *testing.T) string {
	dir, err := os.MkdirTemp("", "semserver-docs-") //nolint:usetesting // t.TempDir is always removed
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the page's files and logs are in %s; see tests/docs/doc.go", dir)
			return
		}
		check(t, os.RemoveAll(dir))
	})
	return dir
}

// copyRepository keeps the files' modes, so that a page fails if it starts a script that is not executable.
func copyRepository(t *testing.T, dir string) {
	for _, path := range repositoryFiles(t) {
		info, err := os.Stat(root + path)
		check(t, err)
		check(t, os.MkdirAll(filepath.Join(dir, filepath.Dir(path)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, path), []byte(readFile(t, root+path)), info.Mode()))
	}
}

// runBlock runs a block as its kind and directives say.
func (s *session) runBlock(b docpage.Block) error {
	watchdog := time.AfterFunc(blockTimeout, func() { s.shell.Process.Kill() })
	defer watchdog.Stop()
	s.line = b.Line
	s.saved = 0

	interpreter := "bash"
	if b.Language != "sh" {
		interpreter = "run-" + b.Language
	}
	if b.Has("then") {
		b.Text += b.Directives["then"] + "\n"
	}

	switch b.Kind {
	case docpage.Skip, docpage.Covered:
		return nil
	case docpage.ShellSession:
		return s.runShellSession(b)
	case docpage.RedisSession:
		return s.runRedisSession(b)
	case docpage.OutputOf:
		return s.runAndCompare(b, exchange{command: b.Directives["output-of"] + "\n", output: b.Text}, "")
	case docpage.Await:
		return s.runWithoutComparing(b, "condition() {\n"+b.Text+"}\nawait condition")
	case docpage.File:
		return s.runWithoutComparing(b, "cp "+s.save(b.Text)+" "+b.Directives["file"])
	case docpage.Serves:
		return s.runWithoutComparing(b, "serve "+b.Directives["serves"]+" "+interpreter+" "+s.save(b.Text))
	}

	// Shell commands run in the page's own shell, so that its variables and jobs last.
	if b.Language == "sh" {
		return s.runWithoutComparing(b, b.Text)
	}
	return s.runWithoutComparing(b, interpreter+" "+s.save(b.Text))
}

// runWithoutComparing runs commands whose output the page does not show.
func (s *session) runWithoutComparing(b docpage.Block, commands string) error {
	got, err := s.run(commands, b.Directives["exits"])
	if err != nil {
		return err
	}
	if want := b.Directives["prints"]; !strings.Contains(oneLine(got), want) {
		return fmt.Errorf("the output lacks %q:\n%s", want, got)
	}
	return nil
}

func (s *session) runShellSession(b docpage.Block) error {
	exchanges := splitSession(b.Text, "$ ")
	for i, e := range exchanges {
		// The page shows that the reader answers a question.
		if strings.Contains(e.output, "[y/N] y\n") {
			e.command = "confirm " + s.save(e.command)
		}
		var status string
		if i == len(exchanges)-1 {
			status = b.Directives["exits"]
		}
		if err := s.runAndCompare(b, e, status); err != nil {
			return err
		}
	}
	return nil
}

// runRedisSession sends all commands through one redis-cli, because some depend on their connection.
func (s *session) runRedisSession(b docpage.Block) error {
	var commands, replies string
	for _, e := range splitSession(b.Text, "> ") {
		commands += withoutComments(e.command)
		replies += e.output
	}
	return s.runAndCompare(b, exchange{command: "redis-cli -p 7360 <<'END'\n" + commands + "END\n", output: replies}, "")
}

// runAndCompare runs a command, and compares its output with that on the page.
func (s *session) runAndCompare(b docpage.Block, e exchange, status string) error {
	deadline := time.Now().Add(retryTimeout)
	for {
		got, err := s.run(e.command, status)

		// A background job may or may not have printed something by now.
		if err == nil && e.output == "" && startsBackgroundJob(e.command) {
			return nil
		}
		tokens, ok := matchOutput(e.output, elapsedLine.ReplaceAllString(got, ""), strings.Fields(b.Directives["varies"]))
		if err == nil && ok {
			maps.Copy(s.tokens, tokens)
			return nil
		}

		// A command without output probably changes something, so it must not run twice.
		mayRetry := b.Has("retry") && e.output != ""
		if !mayRetry || time.Now().After(deadline) {
			return cmp.Or(err, fmt.Errorf("%sprinted:\n%s\nThe page shows:\n%s", e.command, got, e.output))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// run runs commands in the shell, and returns their output. They must end with the given status, by default 0.
func (s *session) run(commands, status string) (string, error) {
	// A reader would copy the real tokens.
	commands = fencingToken.ReplaceAllStringFunc(commands, func(example string) string { return cmp.Or(s.tokens[example], example) })

	path := s.save(commands)
	fmt.Fprintf(s.stdin, "begin_step %[1]s; source %[1]s </dev/null &>%[1]s.out; end_step\n", path)
	answered := s.statuses.Scan()
	output, _ := os.ReadFile(path + ".out") // it is missing if the shell had already ended
	commands = strings.TrimSpace(commands)
	if testing.Verbose() {
		fmt.Fprintf(s.t.Output(), "line %d: %s\n%s", s.line, commands, output)
	}

	if !answered {
		return "", fmt.Errorf("%s\nhas ended the shell, or has timed out:\n%s", commands, output)
	}
	if got, want := s.statuses.Text(), cmp.Or(status, "0"); got != want {
		return "", fmt.Errorf("%s\nexited with status %s, want %s%s:\n%s", commands, got, want, failedCommand(path), output)
	}
	return string(output), nil
}

// failedCommand names the command at which a step has ended. It is empty if none has failed, or if a helper has
// returned an error, which it explains in the output.
func failedCommand(step string) string {
	command, err := os.ReadFile(step + ".failed")
	if err != nil || strings.HasPrefix(string(command), "return") {
		return ""
	}
	return fmt.Sprintf(", at `%s`", strings.TrimSpace(string(command)))
}

// save writes a text to a new file, and returns its path.
func (s *session) save(text string) string {
	s.saved++
	path := filepath.Join(s.scratch, fmt.Sprintf("line-%d.%d", s.line, s.saved))
	check(s.t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
