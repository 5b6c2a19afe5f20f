package main

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
)

func TestCycleOfWaitersLeavesNoGrantUnfetched(t *testing.T) {
	t.Chdir("..") // testserver builds the server in the current module
	conn := resptest.NewClient(t, testserver.Start(t).Addr).Conn
	g := &grower{population: waiters(), conns: []*resptest.Conn{conn}}
	if err := g.enlarge(t.Context(), 200); err != nil {
		t.Fatal(err)
	}

	// Only about one cycle in fifty has grants that come after its last poll.
	for round := range 500 {
		if err := g.cycle(66); err != nil {
			t.Fatal(err)
		}
		// SEM.INFO goes through the log, so the grants of earlier entries are ready when it returns.
		if _, err := info(conn, "pool"); err != nil {
			t.Fatal(err)
		}
		if reply, err := conn.Do("SEM.POLL", 0); err != nil || countResults(reply) != 0 {
			t.Fatalf("round %d: got %d unfetched results and error %v, want neither", round, countResults(reply), err)
		}
	}
}
