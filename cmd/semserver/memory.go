package main

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/semserver/semserver/semaphore"
)

// noMemoryLimit is the Go runtime's value for no limit.
const noMemoryLimit = math.MaxInt64

// containerLimit returns the memory limit of the process's cgroup in bytes, or noMemoryLimit.
func containerLimit() int64 {
	limit, err := memlimit.FromCgroup()
	if err != nil || limit == 0 {
		return noMemoryLimit // there is no limit, or the system has no cgroups
	}
	return int64(min(limit, noMemoryLimit))
}

// memoryLimit returns the lower of the container's limit and the user's GOMEMLIMIT, or noMemoryLimit.
func memoryLimit() int64 {
	if os.Getenv("GOMEMLIMIT") == "" {
		return containerLimit()
	}
	return min(containerLimit(), debug.SetMemoryLimit(-1)) // a negative argument only reads the limit
}

// defaultMaxMemory returns the default of --max-memory for a process with this memory limit. The other three quarters
// are for garbage, for the copies that a snapshot keeps alive, and for connections.
func defaultMaxMemory(limit int64) int64 {
	if limit == noMemoryLimit {
		return semaphore.DefaultLimits().MaxMemory
	}
	return limit / 4
}
