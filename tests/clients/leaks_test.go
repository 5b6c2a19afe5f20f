package main

import (
	"testing"

	"github.com/semserver/semserver/semservertest"
	"github.com/semserver/semserver/tests/internal/node"
)

func TestCheckLeaks(t *testing.T) {
	n := &node.Node{Addr: semservertest.Start(t)}
	call(n, "SEM.CREATE", "pool", 1)
	if err := checkLeaks(t.Context(), n.Addr); err != nil {
		t.Errorf("unused semaphore: %v", err)
	}
	call(n, "SEM.ACQUIRE", "pool")
	if checkLeaks(t.Context(), n.Addr) == nil {
		t.Error("a held permit was not reported")
	}
}
