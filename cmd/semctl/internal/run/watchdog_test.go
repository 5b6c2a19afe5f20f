//go:build unix

package run

import (
	"os"
	"testing"
	"time"
)

func watchdogPipe(t *testing.T) (*os.File, *watchdog) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	return r, &watchdog{w}
}

func TestWatchdogTarget(t *testing.T) {
	const semctl, group = 100, -200
	now, later := time.Now(), time.Now().Add(time.Hour)
	for _, tc := range []struct {
		name string
		send func(*watchdog)
		want int
	}{
		{"semctl dies", func(w *watchdog) { w.arm(group, time.Time{}); w.pipe.Close() }, group},
		{"semctl hangs", func(w *watchdog) { w.arm(semctl, later); w.arm(group, now) }, group},
		{"semctl hangs while starting the job", func(w *watchdog) { w.arm(semctl, now) }, semctl},
		{"semctl dies while starting the job", func(w *watchdog) { w.arm(semctl, later); w.pipe.Close() }, 0},
		{"job exits", func(w *watchdog) { w.arm(group, later); w.stop() }, 0},
		{"target is every process", func(w *watchdog) { w.arm(-1, now) }, 0},
	} {
		r, w := watchdogPipe(t)
		tc.send(w)
		if got := awaitTarget(r); got != tc.want {
			t.Errorf("%s: got target %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestStuckWatchdogDoesNotBlock(t *testing.T) {
	_, w := watchdogPipe(t)
	for range 10_000 { // more than the pipe holds
		w.arm(-200, time.Now())
	}
}
