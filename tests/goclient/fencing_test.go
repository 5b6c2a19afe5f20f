package goclient

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/semserver/semserver/tests/internal/testserver"
)

// TestPausedWriterIsRejected runs examples/fencing, which is a module of its own. It is not parallel, because compiling
// SQLite would starve tests with short leases.
func TestPausedWriterIsRejected(t *testing.T) {
	demo := exec.CommandContext(t.Context(), "go", "-C", "../../examples/fencing", "run", ".", "-addr", testserver.Start(t).Addr)
	demo.Stderr = os.Stderr

	out, err := demo.Output()

	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := regexp.MustCompile(`^slow: holds slot 0 with token (\d+)
slow is paused for longer than its lease
quick: holds slot 0 with token (\d+)
quick: written
slow resumes, unaware that its lease has expired
slow: rejected: stale fencing token
the table contains a row from quick with token (\d+)
$`)
	m := want.FindStringSubmatch(string(out))
	if m == nil {
		t.Fatalf("output does not match %s:\n%s", want, out)
	}
	if slow, quick := m[1], m[2]; len(slow) > len(quick) || slow >= quick || m[3] != quick {
		t.Errorf("got tokens %s, %s and %s, want a larger one for quick, in its row", slow, quick, m[3])
	}
	fmt.Fprint(t.Output(), string(out))
}
