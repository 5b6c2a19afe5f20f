package main

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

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

// configureGC sets defaults for the garbage collector that suit a container. The user's GOGC and GOMEMLIMIT win.
func configureGC() {
	// Go does not know the container's limit. Leave a fifth of it for the program's code and the kernel's buffers.
	limit := containerLimit()
	if os.Getenv("GOMEMLIMIT") == "" && limit != noMemoryLimit {
		debug.SetMemoryLimit(limit / 5 * 4)
	}
	if os.Getenv("GOGC") == "" {
		adjustGCPercent()
	}
}

// adjustGCPercent sets GOGC for the current size of the heap, now and after each collection.
func adjustGCPercent() {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(gcPercent(live[0].Value.Uint64()))

	// Nothing refers to this object, so its cleanup runs after the next collection. It has a pointer type, because the
	// runtime packs small objects without pointers together, and frees them only as a whole.
	runtime.AddCleanup(new(*byte), func(struct{}) { adjustGCPercent() }, struct{}{})
}

// gcPercent returns the GOGC for a heap with that many live bytes. It is Go's default of 100, which lets the heap grow
// to twice that size. But a small heap may grow by up to 32 MiB, or a busy server would collect all the time.
func gcPercent(live uint64) int {
	const (
		minGrowth  = 32 << 20
		maxPercent = 400 // keeps a nearly empty server small
	)
	percent := 100 * minGrowth / max(live, 1)
	return int(min(max(percent, 100), maxPercent))
}
