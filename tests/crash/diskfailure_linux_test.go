package crash

import (
	"testing"

	"golang.org/x/sys/unix"
)

// The failed flush ends the leadership, and the next election cannot write its term.
func TestStableStoreErrorExitsWithoutStackTrace(t *testing.T) {
	t.Parallel()
	n := startOn(t, "127.0.0.1:0", t.TempDir())
	defer n.Kill()
	if err := unix.Prlimit(n.Process.Pid, unix.RLIMIT_FSIZE, &unix.Rlimit{}, nil); err != nil {
		t.Fatal(err)
	}
	dial(t, n).MustSend("SEM.CREATE", "pool", 1)
	wantFailure(t, n, "cannot flush to disk", "cannot write CurrentTerm to raft.db")
}
