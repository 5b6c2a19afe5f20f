package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

// TestGoClientPausedWriterIsRejected runs examples/fencing, which is a module of its own. It is not parallel, because compiling
// SQLite would starve tests with short leases.
func TestGoClientPausedWriterIsRejected(t *testing.T) {
	demo := exec.CommandContext(t.Context(), "go", "-C", "../../examples/fencing", "run", ".", "-addr", testserver.Start(t).Addr)
	demo.Stderr = os.Stderr

	out, err := demo.Output()

	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := regexp.MustCompile(`^A: holds slot 0 with token \d+, and has read "first"
A is paused for longer than its lease
B: holds slot 0 with token \d+, and has read "first"
A resumes, unaware that its lease has expired
A: rejected: stale fencing token
B: written
the list is "first,B"
$`)
	if !want.Match(out) {
		t.Fatalf("output does not match %s:\n%s", want, out)
	}
	fmt.Fprint(t.Output(), string(out))
}
