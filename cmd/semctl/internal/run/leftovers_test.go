//go:build unix

package run

import (
	"testing"
	"time"
)

func TestWaitForLeftoversLastsWhileTheyWork(t *testing.T) {
	const never = time.Hour
	helper := leftover{process: process{pid: 1, name: "ssh", cpu: time.Minute}, bytes: 1 << 30}

	// using returns a process that consumes this much in each second of its first minute.
	using := func(cpu time.Duration, bytes int64) func(time.Duration) []leftover {
		return func(age time.Duration) []leftover {
			seconds := int64(min(age, time.Minute).Seconds())
			return []leftover{{process: process{pid: 2, cpu: cpu * time.Duration(seconds)}, bytes: bytes * seconds}}
		}
	}
	// besideHelper adds p to the helper whenever runs says so.
	besideHelper := func(p leftover, runs func(age time.Duration) bool) func(time.Duration) []leftover {
		return func(age time.Duration) []leftover {
			if runs(age) {
				return []leftover{helper, p}
			}
			return []leftover{helper}
		}
	}
	until := func(end time.Duration) func(time.Duration) bool {
		return func(age time.Duration) bool { return age < end }
	}
	writer := leftover{process: process{pid: 2}, inputEnded: true}
	timeout := leftover{process: process{pid: 2, name: "timeout"}}

	for name, tt := range map[string]struct {
		leftovers func(age time.Duration) []leftover
		want      time.Duration // the wait may take up to detachTimeout longer
		worker    int
	}{
		"nothing":                   {func(time.Duration) []leftover { return nil }, 0, 0},
		"a helper that was busy":    {besideHelper(writer, until(0)), idleTimeout, 0},
		"a helper that ticks":       {using(5*time.Millisecond, 5000), idleTimeout, 0},
		"computing":                 {using(100*time.Millisecond, 0), time.Minute + idleTimeout, 2},
		"copying slowly":            {using(0, 20_000), time.Minute + idleTimeout, 2},
		"a silent writer":           {besideHelper(writer, until(5*time.Minute)), 5 * time.Minute, 2},
		"a helper with ended input": {besideHelper(writer, until(never)), writerTimeout, 2},
		"timeout":                   {besideHelper(timeout, until(30*time.Minute)), 30 * time.Minute, 2},

		"a helper with ended input that ticks": {func(age time.Duration) []leftover {
			return []leftover{{process: process{pid: 2, cpu: age / 200}, inputEnded: true}}
		}, writerTimeout, 2},
		"one timeout after another": {besideHelper(timeout, func(age time.Duration) bool {
			return age < time.Minute && age != 30*time.Second
		}), time.Minute, 2},
		"a helper that polls with timeout": {besideHelper(timeout, func(age time.Duration) bool {
			return age%(4*time.Second) == 0
		}), idleTimeout, 2},
	} {
		var watch workWatch
		start := time.Now()
		var age time.Duration
		for ; age < never; age += sampleInterval {
			watch.add(start.Add(age), tt.leftovers(age))
			if watch.over() {
				break
			}
		}

		if age < tt.want || age > tt.want+detachTimeout || watch.worker.pid != tt.worker {
			t.Errorf("%s: waited %v for process %d, want %v for process %d", name, age, watch.worker.pid, tt.want, tt.worker)
		}
	}
}
