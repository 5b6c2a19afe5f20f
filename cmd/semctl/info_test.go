package main

import (
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
)

func TestInfoSaysWhatEndsARecovery(t *testing.T) {
	for recovery, want := range map[time.Duration]string{
		30 * time.Second: "30s",
		client.Forever:   "until you stop and release all holders",
	} {
		got := formatInfo(client.Info{Recovery: recovery}, false)
		if !strings.Contains(got, want) {
			t.Errorf("recovery of %v: got %q, want it to contain %q", recovery, got, want)
		}
	}
}
