//go:build unix

package run

import (
	"os"
	"reflect"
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
	return r, &watchdog{pipe: w}
}

func TestWatchdogOrder(t *testing.T) {
	starting := order{Job: scope{Marker: "a=1", Reaper: 100}, Semctl: 100}
	running := order{Job: scope{Marker: "a=1", Reaper: 100, Group: 200}}
	now, later := time.Now(), time.Now().Add(time.Hour)
	for _, tc := range []struct {
		name string
		send func(*watchdog)
		want order
	}{
		{"semctl dies", func(w *watchdog) { w.arm(running, time.Time{}); w.pipe.Close() }, order{Job: scope{Marker: "a=1", Group: 200}}},
		{"semctl hangs", func(w *watchdog) { w.arm(starting, later); w.arm(running, now) }, running},
		{"semctl hangs while starting the job", func(w *watchdog) { w.arm(starting, now) }, starting},
		{"semctl dies while starting the job", func(w *watchdog) { w.arm(starting, later); w.pipe.Close() }, order{Job: scope{Marker: "a=1"}}},
		{"job exits", func(w *watchdog) { w.arm(running, later); w.stop() }, order{}},
	} {
		r, w := watchdogPipe(t)
		tc.send(w)
		got := awaitOrder(r)
		got.Deadline = 0
		if !reflect.DeepEqual(got, tc.want) {
			t.Errorf("%s: got %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestStuckWatchdogDoesNotBlock(t *testing.T) {
	_, w := watchdogPipe(t)
	for range 10_000 { // more than the pipe holds
		w.arm(order{}, time.Now())
	}
}
