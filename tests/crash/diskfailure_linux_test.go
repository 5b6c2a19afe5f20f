package crash

import (
	"testing"

	"github.com/semserver/semserver/tests/internal/testserver"
)

// The failed flush ends the leadership, and the next election cannot write its term.
func TestStableStoreErrorExitsWithoutStackTrace(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t)
	n.BreakDisk()
	n.Dial().MustSend("SEM.CREATE", "pool", 1)
	n.AwaitFailure("cannot flush to disk", "cannot write CurrentTerm to raft.db")
}
