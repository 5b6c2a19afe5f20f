package cluster

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestHaltUnblocksAllClients(t *testing.T) {
	n, disk := nodeOnFailingDisk(t, testConfig(t.TempDir()))
	defer closeNode(t, n)
	defer disk.broken.Store(false)
	do(t, n, semaphore.Create{Key: "k", Capacity: 0})
	line := do(t, n, semaphore.Acquire{Key: "k", Holder: "a", Permits: 1, Wait: time.Hour}).(*semaphore.Waiting)
	disk.broken.Store(true)
	undecided := make(chan semaphore.Reply, 1)
	go func() {
		undecided <- n.Do([]semaphore.Request{semaphore.Acquire{Key: "k", Holder: "b", Permits: 1, Wait: time.Hour}})[0]
	}()
	for disk.refused.Load() == 0 {
		runtime.Gosched()
	}
	line.Cancel()
	n.Halt()
	if r := <-line.Done; !errors.Is(r.Err, semaphore.ErrShutdown) {
		t.Errorf("the waiter got %v, want SHUTDOWN", r)
	}
	if r := <-undecided; !errors.Is(r.Err, semaphore.ErrShutdown) && !errors.Is(r.Err, semaphore.Uncertain("b")) {
		t.Errorf("the pending call got %v, want SHUTDOWN or UNCERTAIN", r)
	}
}
