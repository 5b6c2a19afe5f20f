package server

import (
	"testing"

	"github.com/semserver/semserver/internal/socket"
)

// The client may already have retried, and its stale request would supersede the retry.
func TestSessionOfDisconnectedClientDoesNotWait(t *testing.T) {
	backend := newFake()
	session, err := New(backend, testConfig()).Login(socket.New(&replayConn{}, nil), nil)
	if err != nil {
		t.Fatal(err)
	}

	session.c.socket.Abort()
	replies := session.Do(t.Context(), []string{"SEM.ACQUIRE", "k", "CAPACITY", "1", "WAIT", "60000"})

	if replies[0].Err == nil || len(backend.batchSizes()) > 0 {
		t.Errorf("got %v after %d calls of the backend, want an error and no call", replies[0], len(backend.batchSizes()))
	}
}
