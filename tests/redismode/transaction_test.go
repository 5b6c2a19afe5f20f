package redismode

import (
	"fmt"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
)

func TestTransactionRunsInOrder(t *testing.T) {
	t.Parallel()
	c := startServer(t, redisd.Run(t).URL()).dial()
	c.Want("OK", "MULTI")
	for _, command := range [][]any{
		{"SEM.CREATE", "x", 1}, {"SEM.ACQUIRE", "x", "HOLDER", "a"}, {"PING"}, {"SEM.ACQUIRE", "x", "HOLDER", "b", "WAIT", 60_000},
		{"SEM.HOLDERS", "x"}, {"SEM.CREATE", "y", 1}, {"SEM.ACQUIRE", "y", "HOLDER", "a"}, {"SEM.RELEASE", "x", "a"}, {"SEM.RELEASE", "nosuch", "a"},
		{"SEM.ACQUIRE", "y", "HOLDER", "a", "PERMITS", 2}, {"SEM.ACQUIRE", "x", "HOLDER", "b"},
	} {
		c.Want("QUEUED", command...)
	}
	got, ok := c.MustDo("EXEC").([]any)
	if !ok || len(got) != 11 {
		t.Fatalf("EXEC: got %v, want eleven replies", got)
	}
	for i, want := range map[int]string{0: "OK", 2: "PONG", 3: "<nil>", 5: "OK", 7: "1", 8: "0"} {
		if fmt.Sprint(got[i]) != want {
			t.Errorf("reply %d: got %v, want %s", i, got[i], want)
		}
	}
	for i, want := range map[int]string{1: "a", 6: "a", 10: "b"} {
		if grant, ok := got[i].([]any); !ok || fmt.Sprint(grant[0]) != want {
			t.Errorf("reply %d: got %v, want a grant to %s", i, got[i], want)
		}
	}
	if rows := got[4].([]any)[1].([]any); len(rows) != 1 || fmt.Sprint(rows[0].([]any)[0]) != "a" {
		t.Errorf("holders: got %v, want a", rows)
	}
	if _, failed := got[9].(error); !failed {
		t.Errorf("more permits for the same holder: got %v, want an error", got[9])
	}
}

func TestTransactionWithAnUnsupportedRequestChangesNothing(t *testing.T) {
	t.Parallel()
	c := startServer(t, redisd.Run(t).URL()).dial()
	for _, unsupported := range [][]any{{"SEM.GROUP", "x", "acme", "LIMIT", 1}, {"SEM.RESIZE", "x", 100_001}} {
		c.Want("OK", "MULTI")
		c.Want("QUEUED", "SEM.CREATE", "x", 1)
		c.MustSend(unsupported...)
		c.WantError("ERR")
		c.MustSend("EXEC")
		c.WantError("EXECABORT")
		c.MustSend("SEM.INFO", "x")
		c.WantError("NOSEM")
	}
}
