//go:build sdk

package sdk

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// nestedExample says how to run a code block of examples/several-limits/README.md. The program around it is in
// testdata/nested. It runs the block four times. The work of the first three rounds ends only if it is stopped.
type nestedExample struct {
	start   string // how the block begins
	file    string // the name for the program
	command string // for a shell, with the program in $0 and the library's installation in $LIBRARY
	library string // the folder of that installation in .cache/sdk
}

var nestedExamples = map[string]nestedExample{
	"go":         {"go\n", "main.go", `go build -o "$0.bin" "$0" && exec "$0.bin"`, "go"},
	"python":     {"python\nwith", "main.py", `exec "$LIBRARY/env/bin/python" "$0"`, "python"},
	"asyncio":    {"python\nasync", "main.py", `exec "$LIBRARY/env/bin/python" "$0"`, "python"},
	"typescript": {"ts\n", "main.mjs", `exec node "$0"`, "typescript"},
	"java":       {"java\n", "Nested.java", `exec java -XX:TieredStopAtLevel=1 -cp "$LIBRARY/*" "$0"`, "java"},
}

// nestedProgram returns the source of the driver's example.
func (f *fixture) nestedProgram() string {
	guide, err := os.ReadFile("../../../examples/several-limits/README.md")
	f.must(err)
	template, err := os.ReadFile("testdata/nested/" + f.driver.name + ".tmpl")
	f.must(err)

	fenced := regexp.MustCompile("(?s)```" + nestedExamples[f.driver.name].start + ".*?\n```").Find(guide)
	_, block, _ := strings.Cut(strings.TrimSuffix(string(fenced), "\n```"), "\n")
	indent := regexp.MustCompile(`(\n[ \t]*)SNIPPET`).FindSubmatch(template)[1]
	return strings.Replace(string(template), "SNIPPET", strings.ReplaceAll(block, "\n", string(indent)), 1)
}

func (f *fixture) startNestedExample() (*exec.Cmd, *testutil.LogBuffer) {
	example := nestedExamples[f.driver.name]
	path := filepath.Join(f.TempDir(), example.file)
	f.must(os.WriteFile(path, []byte(f.nestedProgram()), 0o600))
	library, err := filepath.Abs("../../../.cache/sdk/" + example.library)
	f.must(err)

	var output testutil.LogBuffer
	cmd := exec.CommandContext(f.Context(), "sh", "-c", example.command, path)
	cmd.Env = append(os.Environ(), "SEMSERVER_ADDR="+f.addrs[0], "LIBRARY="+library)
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.WaitDelay = time.Second
	f.must(cmd.Start())
	f.Cleanup(func() { cmd.Wait() })
	return cmd, &output
}

func TestNestedBlocksOfTheGuide(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		const gpu, licence = "gpu:host-7", "licence"

		// These are the capacities of the guide. With others, the libraries would warn that they are overruled.
		f.do("SEM.CREATE", gpu, 2, "LEASE", 4000)
		f.do("SEM.CREATE", licence, 10, "LEASE", 4000)
		f.do("SEM.PAUSE", licence, time.Hour.Milliseconds())
		cmd, output := f.startNestedExample()

		var want string // matches the output so far
		awaitLine := func(pattern string) {
			f.Helper()
			want += pattern + "\n"
			f.poll(func() error {
				if got := output.String(); !regexp.MustCompile(`\A` + want).MatchString(got) {
					return fmt.Errorf("got the output %q, want a match for %q", got, want)
				}
				return nil
			})
		}
		revoke := func(name string) {
			f.Helper()
			f.do("SEM.RELEASE", name, f.onlyHolder(name).holder)
			awaitLine("stopped: .*" + name + ".*")
		}

		// The loss of the outer permit ends the inner wait.
		f.await(licence, "waiters", 1)
		revoke(gpu)

		// The loss of either permit stops the work.
		f.do("SEM.PAUSE", licence, 0)
		awaitLine("solving on 0")
		revoke(gpu)
		awaitLine("solving on 0")
		revoke(licence)

		awaitLine("solving on 0")
		if err := cmd.Wait(); err != nil {
			f.Errorf("%v\n%s", err, output)
		}
		f.wantInfo(gpu, "expirations", 0)
		f.wantInfo(licence, "expirations", 0)
	})
}
