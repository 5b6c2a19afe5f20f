// Package diskfault makes the disk of a real process hang or slow down, and records what the process fsyncs.
//
// A seccomp filter passes each fsync and fdatasync of the process to the test, which decides when the call goes on
// (see seccomp_unotify(2)). The process is the normal binary, and the test needs no privileges. It requires Linux 5.5.
package diskfault

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Disk controls the fsyncs of the processes that are attached to it. It is safe for concurrent use.
type Disk struct {
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu      sync.Mutex
	fault   *fault          // nil while the disk is healthy
	fsynced map[string]bool // by path
}

// fault delays the fsyncs of some files.
type fault struct {
	pathPart string // selects the files whose path contains it
	delay    time.Duration
	healed   chan struct{} // closed when the fault ends
}

// New returns a healthy disk. The caller must call Close.
func New() *Disk {
	ctx, cancel := context.WithCancel(context.Background())
	return &Disk{ctx: ctx, cancel: cancel, fsynced: make(map[string]bool)}
}

// Hang blocks every fsync until Heal.
func (d *Disk) Hang() { d.HangFiles("") }

// HangFiles is like Hang, but only for the files whose path contains pathPart.
func (d *Disk) HangFiles(pathPart string) {
	const forever = 1<<63 - 1
	d.set(&fault{pathPart: pathPart, delay: forever, healed: make(chan struct{})})
}

// Slow delays every fsync until Heal.
func (d *Disk) Slow(delay time.Duration) { d.set(&fault{delay: delay, healed: make(chan struct{})}) }

// Heal ends the fault, and lets the blocked fsyncs go on.
func (d *Disk) Heal() { d.set(nil) }

func (d *Disk) set(f *fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fault != nil {
		close(d.fault.healed)
	}
	d.fault = f
}

// TakeFsynced returns the sorted paths of the files and directories that were fsynced since the last call.
func (d *Disk) TakeFsynced() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	paths := slices.Sorted(maps.Keys(d.fsynced))
	clear(d.fsynced)
	return paths
}

// Close stops the goroutines. Any further fsync of an attached process fails, so stop those first.
func (d *Disk) Close() {
	d.Heal()
	d.cancel()
	d.wg.Wait()
}

// intercept records an fsync, and calls proceed when the disk allows it. It does not block.
func (d *Disk) intercept(path string, proceed func()) {
	d.mu.Lock()
	d.fsynced[path] = true
	f := d.fault
	d.mu.Unlock()

	if f == nil || !strings.Contains(path, f.pathPart) {
		proceed()
		return
	}
	d.wg.Go(func() {
		select {
		case <-f.healed:
		case <-time.After(f.delay):
		}
		proceed()
	})
}
