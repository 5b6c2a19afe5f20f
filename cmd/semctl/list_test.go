package main

import (
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestListShowsARecoveryAsTheReason(t *testing.T) {
	for _, info := range []client.Info{
		{Recovery: time.Minute, WaitReason: client.WaitNone},
		{Recovery: client.Forever, WaitReason: client.WaitCapacity, Waiters: 1},
	} {
		if got := formatTable(semaphoreRow(info)); !strings.Contains(got, "recovery") {
			t.Errorf("with %d waiters: got %q, want the reason recovery", info.Waiters, got)
		}
	}
}
