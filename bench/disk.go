package main

import (
	"context"
	"os"
	"path/filepath"
	"time"
)

// disk measures how long it takes to append 4 KiB to a file and fsync it. Every durable system waits for that.
func disk(_ context.Context, b *bench) error {
	const fsyncs = 200

	file, err := os.Create(filepath.Join(b.t.TempDir(), "log"))
	if err != nil {
		return err
	}
	defer file.Close()

	block := make([]byte, 4096)
	for range b.rounds {
		var times []time.Duration
		for range fsyncs {
			began := time.Now()
			if _, err := file.Write(block); err != nil {
				return err
			}
			if err := file.Sync(); err != nil {
				return err
			}
			times = append(times, time.Since(began))
		}
		b.record("append and fsync", "disk", unitMedian, percentile(times, 50))
	}

	// Many systems keep their temporary directory in memory.
	const fastestDiskMillis = 0.01
	if b.figure("disk").Median() < fastestDiskMillis {
		b.progress("an fsync takes no time, so the data directory is not on a disk and the results mean little; use -dir")
	}
	return nil
}
