//go:build unix

package run

import (
	"testing"
	"time"
)

func TestKilledCommandMayNotLeaveDaemons(t *testing.T) {
	for status, want := range map[int]bool{
		0:   true,
		1:   true,
		124: false, // timeout(1) has killed its command
		125: true,
		128: true,
		129: false, // the lowest signal
		192: false, // the highest signal
		193: true,
		255: true, // ssh has failed
	} {
		j := job{exitedAt: time.Now(), status: status}
		if got := j.mayLeaveDaemons(); got != want {
			t.Errorf("status %d: mayLeaveDaemons() = %v, want %v", status, got, want)
		}
	}
}
