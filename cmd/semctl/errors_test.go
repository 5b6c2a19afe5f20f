package main

import (
	"fmt"
	"testing"

	"github.com/semserver/semserver/client"
)

// TestWithStatus covers the errors that the sessions in testdata do not provoke.
func TestWithStatus(t *testing.T) {
	for err, want := range map[error]int{
		fmt.Errorf("%w: %w", client.ErrUnavailable, &client.Error{Code: "CLUSTERDOWN"}): 69,
		client.ErrUncertain:                             69,
		client.ErrOutOfMemory:                           1,
		client.ErrQueueFull:                             75,
		&client.LostError{Reason: client.ErrNotRenewed}: 75,
		nameError("jobs", errInterrupted):               130,
	} {
		if got := withStatus(err).(*exitError).status; got != want {
			t.Errorf("%v: got status %d, want %d", err, got, want)
		}
	}
}
