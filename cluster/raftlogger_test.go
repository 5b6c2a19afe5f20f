package cluster

import (
	"io"
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/testutil"
)

func TestRepeatedRaftErrorsGoToDebugLog(t *testing.T) {
	j := &testutil.LogBuffer{}
	log := raftLogger(slog.New(slog.NewTextHandler(j, &slog.HandlerOptions{Level: slog.LevelDebug})))
	for range 3 {
		log.Error("failed to heartbeat to", "peer", raft.ServerAddress("b:1"), "error", io.EOF)
		log.Error("failed to get log", "error", raft.ErrLogNotFound)
		log.Error("failed to commit logs", "error", io.ErrShortWrite)
	}
	for text, want := range map[string]int{
		`level=DEBUG msg="failed to heartbeat to"`: 3,
		`level=DEBUG msg="failed to get log"`:      3,
		`level=ERROR msg="failed to commit logs"`:  1,
		`level=DEBUG msg="failed to commit logs"`:  2,
	} {
		if got := j.Count(text); got != want {
			t.Errorf("got %d times %s, want %d\n%s", got, text, want, j)
		}
	}
}
