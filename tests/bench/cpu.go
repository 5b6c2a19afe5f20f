package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// cpuTick is the unit of CPU times in /proc (USER_HZ).
const cpuTick = 10 * time.Millisecond

// cpuTime returns the CPU time that a process has used. It is less sensitive to other load than throughput
// is.
func cpuTime(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("read CPU time: %w", err)
	}
	// Skip the command name in parentheses, which may contain spaces.
	_, rest, _ := strings.Cut(string(text), ") ")
	fields := strings.Fields(rest)
	var user, system int64
	if len(fields) < 13 {
		return 0, fmt.Errorf("read CPU time: %q", text)
	}
	if _, err := fmt.Sscan(fields[11]+" "+fields[12], &user, &system); err != nil {
		return 0, fmt.Errorf("read CPU time: %w", err)
	}
	return time.Duration(user+system) * cpuTick, nil
}
