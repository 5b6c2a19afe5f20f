package client

import (
	"time"

	"golang.org/x/sys/unix"
)

// uptime reads a monotonic clock that, unlike Go's, keeps running while the machine is suspended.
func uptime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // fails only for an unknown clock
	return time.Duration(now.Nano())
}
