package cluster

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/testing/testutil"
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

func TestOnlyRaftErrorsThatNeedAttentionKeepTheirLevel(t *testing.T) {
	diskFull := &fs.PathError{Op: "write", Path: "state.bin", Err: syscall.ENOSPC}
	for _, c := range []struct {
		message string
		err     error
		want    string
	}{
		{"failed to take snapshot", errors.New("cannot take snapshot now"), "DEBUG"},
		{"failed to decode incoming command", io.ErrUnexpectedEOF, "DEBUG"},
		{"failed to flush response", syscall.EPIPE, "DEBUG"},
		{"failed to restore snapshot", raft.ErrRaftShutdown, "DEBUG"},
		{"failed to receive whole snapshot", nil, "WARN"},
		{"failed to copy snapshot", io.ErrUnexpectedEOF, "WARN"},
		{"failed to copy snapshot", diskFull, "ERROR"},
		{"failed to append to logs", diskFull, "ERROR"},
	} {
		var output testutil.LogBuffer
		log := raftLogger(slog.New(slog.NewTextHandler(&output, &slog.HandlerOptions{Level: slog.LevelDebug})))
		log.Error(c.message, "error", c.err)
		if output.Count("level="+c.want) != 1 {
			t.Errorf("got %q, want level %s", &output, c.want)
		}
	}
}
