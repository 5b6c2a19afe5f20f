package main

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/semservertest"
)

func TestCheckLeaks(t *testing.T) {
	addr := semservertest.Start(t)
	c, err := resptest.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.Do("SEM.CREATE", "pool", 1)
	if err := checkLeaks(t.Context(), addr); err != nil {
		t.Errorf("unused semaphore: %v", err)
	}
	c.Do("SEM.ACQUIRE", "pool")
	if checkLeaks(t.Context(), addr) == nil {
		t.Error("a held permit was not reported")
	}
}
