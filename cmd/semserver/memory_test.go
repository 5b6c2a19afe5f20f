package main

import (
	"fmt"
	"testing"
)

func TestMaxMemoryIsASize(t *testing.T) {
	for size, want := range map[string]int64{"512MiB": 512 << 20, "512Mi": 512 << 20, "2GB": 2e9, "100000": 100_000, "0": 0} {
		c, _ := mustLoad(t, "--max-memory="+size)
		equal(t, size, c.cluster.Limits.MaxMemory, want)
	}
}

func TestDefaultMaxMemory(t *testing.T) {
	equal(t, "with a limit", defaultMaxMemory(512<<20), 128<<20)
	equal(t, "without a limit", defaultMaxMemory(noMemoryLimit), 1<<30)
}

func TestOnlyASmallHeapMayMoreThanDouble(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 4 << 20: 400, 16 << 20: 200, 32 << 20: 100, 1 << 30: 100} {
		equal(t, fmt.Sprint(live, " bytes"), gcPercent(live), want)
	}
}
