//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

// standIns are the programs that the tests imitate.
var standIns = []string{"docker", "helm", "kubectl", "systemctl", "journalctl"}

// standInSocket is the variable that tells a stand-in where the test listens.
const standInSocket = "STAND_IN_SOCKET"

// call is one invocation of a stand-in.
type call struct {
	Line  string // the program and its arguments, separated by spaces
	Stdin []byte
}

type callResult struct {
	Stdout []byte
	Error  string // empty on success
}

// command implements the calls whose line matches a pattern. args are the pattern's groups.
type command struct {
	pattern string
	run     func(args []string, stdin []byte) (stdout string, err error)
}

// callStandIn is the main function of a stand-in. It returns the exit status.
func callStandIn() int {
	line := filepath.Base(os.Args[0]) + " " + strings.Join(os.Args[1:], " ")
	conn := must(net.Dial("unix", os.Getenv(standInSocket)))
	defer conn.Close()
	must(0, json.NewEncoder(conn).Encode(call{Line: line, Stdin: must(io.ReadAll(os.Stdin))}))

	var result callResult
	must(0, json.NewDecoder(conn).Decode(&result))
	os.Stdout.Write(result.Stdout)
	if result.Error != "" {
		fmt.Fprintf(os.Stderr, "%s: %s\n", line, result.Error)
		return 1
	}
	return 0
}

// serveStandIns answers calls, one at a time, until the test ends. It returns a directory with the stand-ins and their
// socket.
func serveStandIns(t *testing.T, commands []command) (dir string) {
	dir = must(os.MkdirTemp("/run", "stand-ins")) //nolint:usetesting // the path of a socket must be short
	for _, name := range standIns {
		must(0, os.Symlink(must(os.Executable()), filepath.Join(dir, name)))
	}

	listener := must(net.Listen("unix", dir+"/socket"))
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serveCall(conn, commands)
		}
	})
	t.Cleanup(func() {
		listener.Close()
		wg.Wait()
	})
	return dir
}

func serveCall(conn net.Conn, commands []command) {
	defer conn.Close() // even if a command calls t.Fatal, or the stand-in would wait forever

	var c call
	must(0, json.NewDecoder(conn).Decode(&c))
	json.NewEncoder(conn).Encode(answer(c, commands))
}

func answer(c call, commands []command) callResult {
	for _, command := range commands {
		match := regexp.MustCompile("^" + command.pattern + "$").FindStringSubmatch(c.Line)
		if match == nil {
			continue
		}
		stdout, err := command.run(match[1:], c.Stdin)
		if err != nil {
			return callResult{Stdout: []byte(stdout), Error: err.Error()}
		}
		return callResult{Stdout: []byte(stdout)}
	}
	return callResult{Error: "the stand-in does not know this command"}
}

// shell is a place where an operator types commands.
type shell interface {
	bash(args ...string) *exec.Cmd
}

// paste runs a block of a page in a shell, and returns its output. Every command must succeed.
func paste(t *testing.T, s shell, block string) string {
	t.Helper()
	stdout, err := output(s.bash("-euo", "pipefail", "-c", block))
	if err != nil {
		t.Fatalf("%s%v", block, err)
	}
	return stdout
}

// workstation is a shell outside of any container.
type workstation struct {
	dir      string // the working directory
	standIns string // from serveStandIns
}

func (w workstation) bash(args ...string) *exec.Cmd {
	cmd := exec.Command("bash", args...)
	cmd.Dir = w.dir
	cmd.Env = []string{"PATH=" + w.standIns + ":" + os.Getenv("PATH"), standInSocket + "=" + w.standIns + "/socket"}
	return cmd
}

// runbook is the part of a section of docs/operation/runbooks.md that is about one platform.
type runbook struct {
	t       *testing.T
	prelude string   // the commands of "Before you start"
	steps   []string // the code blocks that have not run yet
}

// openRunbook reads a runbook. The test fails unless it runs all of its steps.
func openRunbook(t *testing.T, title, platform string) *runbook {
	r := &runbook{t: t, prelude: codeBlocks(t, "Before you start", platform)[0], steps: codeBlocks(t, title, platform)}
	t.Cleanup(func() {
		if len(r.steps) > 0 && !t.Failed() {
			t.Errorf("%s: the drill has left out %q", title, r.steps)
		}
	})
	return r
}

// codeBlocks returns the shell blocks that follow the platform's name in bold, in the section with that title.
func codeBlocks(t *testing.T, title, platform string) []string {
	_, text, _ := strings.Cut(readFile("../../docs/operation/runbooks.md"), "\n## "+title+"\n")
	text, _, _ = strings.Cut(text, "\n## ")
	_, text, _ = strings.Cut(text, "**"+platform+".**")
	text, _, _ = strings.Cut(text, "**systemd.**") // which follows the part about Helm

	var blocks []string
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("the runbook %q has no commands for %s", title, platform)
	}
	return blocks
}

// next runs the next step in each shell in turn, and returns the output in the last one.
func (r *runbook) next(shells ...shell) (stdout string) {
	r.t.Helper()
	step := r.steps[0]
	r.steps = r.steps[1:]
	for _, s := range shells {
		stdout = paste(r.t, s, r.prelude+step)
	}
	return stdout
}

// useFrom replaces the example that matches pattern, in the remaining steps, by the last match in the output of an
// earlier step. The operator would copy it.
func (r *runbook) useFrom(stdout, pattern string) {
	r.t.Helper()
	value := regexp.MustCompile(pattern)
	matches := value.FindAllString(stdout, -1)
	if matches == nil {
		r.t.Fatalf("got the output %q, want a match of %s", stdout, pattern)
	}
	for i, step := range r.steps {
		r.steps[i] = value.ReplaceAllLiteralString(step, matches[len(matches)-1])
	}
}
