package main

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

func TestClosedLoopCountsOnlyGrants(t *testing.T) {
	const capacity = 100 // no multiple of the depth
	load := closedLoop{clients: 3, depth: 16, keep: true}
	t.Chdir("..") // testserver builds the server in the current module
	s := endpoint{testserver.Start(t)}

	for acquires, wantError := range map[int]bool{capacity: false, capacity + 1: true} {
		sem, err := createSemaphore(s, capacity)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := load.runCount(t.Context(), s, sem, acquires); (err != nil) != wantError {
			t.Errorf("%d acquires of %d permits: got %v, want an error: %v", acquires, capacity, err, wantError)
		}
	}
}
