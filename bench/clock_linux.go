package main

import (
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime returns the CPU time that a process has used. It is less sensitive to other load than throughput is.
func cpuTime(pid int) (time.Duration, error) {
	// This is the clock that clock_getcpuclockid(3) returns. The times in /proc count only in steps of 10 ms.
	const schedulerClock = 2
	clock := int32(^pid<<3 | schedulerClock)

	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	return time.Duration(used.Nano()), nil
}

// usePreciseSleep gives the calling goroutine a thread whose timers the kernel does not delay by the usual 50 µs. The
// thread ends with the goroutine.
func usePreciseSleep() {
	runtime.LockOSThread()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0) // a failure shows in the reported lateness
}

// preciseSleep replaces time.Sleep, which can take a millisecond too long. It may return early.
func preciseSleep(d time.Duration) {
	duration := unix.NsecToTimespec(d.Nanoseconds())
	_ = unix.Nanosleep(&duration, nil) // a signal interrupts it
}
