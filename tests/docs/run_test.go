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
	"strings"
	"testing"
	"time"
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
			s := startSession(t)
			for _, b := range p.blocks {
				if err := s.runBlock(b); err != nil {
					t.Fatalf("%s:%d: %v", p.path, b.line, err)
				}
			}
		})
	}
}

// session is the shell in which one page runs.
type session struct {
	t        *testing.T
	shell    *exec.Cmd
	stdin    io.Writer
	statuses *bufio.Scanner    // the shell's output: one exit status for each call of run
	scratch  string            // has a file for each command, and one for its output
	saved    int               // the number of files that save has written
	tokens   map[string]string // the real value of each token that the page has shown
}

// startSession starts a shell in a copy of the repository. All its processes end with the test.
func startSession(t *testing.T) *session {
	repository, err := filepath.Abs(root)
	check(t, err)
	clone := t.TempDir()
	for _, path := range repositoryFiles(t) {
		check(t, os.MkdirAll(filepath.Join(clone, filepath.Dir(path)), 0o755))
		check(t, os.WriteFile(filepath.Join(clone, path), []byte(readFile(t, root+path)), 0o755))
	}

	s := &session{t: t, scratch: t.TempDir(), tokens: map[string]string{}}
	s.shell = exec.Command("unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc", "bash")
	s.shell.Dir = clone
	s.shell.Env = append(os.Environ(), "REPOSITORY="+repository, "SCRATCH="+s.scratch)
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

// runBlock runs a block as its language and directives say.
func (s *session) runBlock(b block) error {
	watchdog := time.AfterFunc(blockTimeout, func() { s.shell.Process.Kill() })
	defer watchdog.Stop()

	interpreter := "bash"
	if b.language != "sh" {
		interpreter = "run-" + b.language
	}
	if b.has("then") {
		b.text += b.directives["then"] + "\n"
	}

	switch {
	case b.has("skip"), b.has("covered"):
		return nil
	case b.has("file"):
		return os.WriteFile(filepath.Join(s.shell.Dir, b.directives["file"]), []byte(b.text), 0o644)
	case b.has("output"):
		return s.runAndCompare(b, exchange{command: b.directives["output"] + "\n", output: b.text}, b.directives["exits"])
	case b.has("serves"):
		return s.runWithoutComparing(b, "serve "+b.directives["serves"]+" "+interpreter+" "+s.save(b.text))
	case b.has("compile"):
		return s.runWithoutComparing(b, interpreter+" "+s.save(b.text)+" compile")
	case b.language != "sh":
		return s.runWithoutComparing(b, interpreter+" "+s.save(b.text))
	case strings.HasPrefix(b.text, "$ "):
		return s.runShellSession(b)
	case strings.HasPrefix(b.text, "> "):
		return s.runRedisSession(b)
	default:
		return s.runWithoutComparing(b, b.text)
	}
}

// runWithoutComparing runs commands whose output the page does not show.
func (s *session) runWithoutComparing(b block, commands string) error {
	got, err := s.run(commands, b.directives["exits"])
	if err != nil {
		return err
	}
	if want := b.directives["prints"]; !strings.Contains(oneLine(got), want) {
		return fmt.Errorf("the output lacks %q:\n%s", want, got)
	}
	return nil
}

func (s *session) runShellSession(b block) error {
	exchanges := splitSession(b.text, "$ ")
	for i, e := range exchanges {
		// The page shows that the reader answers a question.
		if strings.Contains(e.output, "[y/N] y\n") {
			e.command = "confirm " + s.save(e.command)
		}
		var status string
		if i == len(exchanges)-1 {
			status = b.directives["exits"]
		}
		if err := s.runAndCompare(b, e, status); err != nil {
			return err
		}
	}
	return nil
}

// runRedisSession sends all commands through one redis-cli, because some depend on their connection.
func (s *session) runRedisSession(b block) error {
	var commands, replies string
	for _, e := range splitSession(b.text, "> ") {
		commands += withoutComments(e.command)
		replies += e.output
	}
	return s.runAndCompare(b, exchange{command: "redis-cli -p 7360 <<'END'\n" + commands + "END\n", output: replies}, "")
}

// runAndCompare runs a command, and compares its output with that on the page.
func (s *session) runAndCompare(b block, e exchange, status string) error {
	deadline := time.Now().Add(retryTimeout)
	for {
		got, err := s.run(e.command, status)

		// A background job may or may not have printed something by now.
		if err == nil && e.output == "" && startsBackgroundJob(e.command) {
			return nil
		}
		tokens, ok := matchOutput(e.output, elapsedLine.ReplaceAllString(got, ""), strings.Fields(b.directives["varies"]))
		if err == nil && ok {
			maps.Copy(s.tokens, tokens)
			return nil
		}

		// A command without output probably changes something, so it must not run twice.
		mayRetry := b.has("retry") && e.output != ""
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
	fmt.Fprintf(s.stdin, "begin_step %[1]s; source %[1]s </dev/null &>\"$OUTPUT\"; end_step\n", path)
	answered := s.statuses.Scan()
	output, _ := os.ReadFile(path + ".out") // $OUTPUT; it is missing if the shell had already ended
	if !answered {
		return "", fmt.Errorf("%s\nhas ended the shell, or has timed out:\n%s", commands, output)
	}
	if got, want := s.statuses.Text(), cmp.Or(status, "0"); got != want {
		return "", fmt.Errorf("%s\nexited with status %s, want %s:\n%s", commands, got, want, output)
	}
	return string(output), nil
}

// save writes a text to a new file, and returns its path.
func (s *session) save(text string) string {
	s.saved++
	path := filepath.Join(s.scratch, fmt.Sprint(s.saved))
	check(s.t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
