//go:build sdk

package sdk

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/user"
)

// resource is what the permits guard. It counts its users without asking the server.
type resource struct {
	mu          sync.Mutex
	users, peak int
	capacity    int
	full        chan struct{} // closed when the capacity is first reached
}

func (r *resource) add(users int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.users += users
	if r.users == r.capacity && r.peak < r.capacity {
		close(r.full)
	}
	r.peak = max(r.peak, r.users)
}

// use occupies the resource for a random time. The first users stay until it is full.
func (r *resource) use(ctx context.Context) {
	r.add(1)
	defer r.add(-1)
	select {
	case <-r.full:
		time.Sleep(rand.N(80 * time.Millisecond))
	case <-ctx.Done():
	}
}

func Test200TasksOn5Permits(t *testing.T) {
	runAlone(t, allModes, func(f *fixture) {
		ctx, cancel := context.WithTimeout(f.Context(), 2*testutil.Timeout)
		defer cancel()
		r := &resource{capacity: 5, full: make(chan struct{})}
		clients := []*sdkClient{f.client(), f.client("addrs="+f.addrs[len(f.addrs)-1], "connections=16")}
		tasks, allowed := make([]*task, 200), make([][]string, 200)
		handover := make(chan struct{}, len(tasks)) // cancels the oldest waiter while a permit is on its way to it
		var wg sync.WaitGroup
		for i := range tasks {
			options := []string{"capacity=5"}
			var impatient <-chan time.Time
			switch rand.N(10) {
			case 0:
				options, allowed[i] = append(options, fmt.Sprint("wait=", rand.N(1000))), []string{"NoPermit"}
			case 1:
				impatient = time.After(rand.N(10 * time.Millisecond))
			case 2:
				impatient = time.After(rand.N(2 * time.Second))
			}
			t := clients[i%2].start("s", options...)
			tasks[i] = t
			wg.Go(func() {
				verb, result := "cancel", "Canceled"
				select {
				case <-t.entered:
					r.use(ctx)
					if rand.N(5) > 0 {
						verb, result = "finish", "OK"
					}
					if rand.N(3) == 0 {
						handover <- struct{}{}
					}
				case <-handover:
					time.Sleep(rand.N(10 * time.Millisecond))
				case <-impatient:
				case <-t.ended:
				case <-ctx.Done():
				}
				t.send(verb)
				allowed[i] = append(allowed[i], result)
			})
		}
		wg.Wait()
		if ctx.Err() != nil {
			f.Fatalf("the tasks are stuck with %d permits in use", f.info("s", "in_use"))
		}
		for i, t := range tasks {
			t.want(allowed[i]...)
		}
		if r.peak != 5 {
			f.Errorf("up to %d tasks worked at once, want 5", r.peak)
		}
	})
}

func TestManyWaitersShareFewConnections(t *testing.T) {
	runAlone(t, oneNode, func(f *fixture) {
		c := f.client("connections=16")
		tasks := []*task{c.hold("busy", "capacity=1", "lease=9000")}
		for range 300 {
			tasks = append(tasks, c.start("busy"))
		}
		f.await("busy", "waiters", 4)

		f.awaitRenewal("busy")
		holder, waiter := c.hold("other", "capacity=1"), f.enqueue(c, "other")
		holder.finish()
		waiter.wantPermit().finish()
		c.start("busy", "wait=200").want("NoPermit")
		if waiters, conns := f.info("busy", "waiters"), f.stat(0, "connected_clients"); waiters != 4 || conns > 35 {
			f.Errorf("the server has %d waiters and %d connections, want 4 and at most 35", waiters, conns)
		}

		f.setCapacity("busy", int64(len(tasks)))
		for _, t := range tasks {
			t.wantPermit().send("finish")
		}
		for _, t := range tasks {
			t.want("OK")
		}
	})
}

func TestFullPoolDoesNotBlockFreeSemaphore(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		f.setCapacity("busy", 0)
		c := f.client("connections=4")
		var tasks []*task
		for i := range 4 {
			tasks = append(tasks, f.enqueue(c, "busy", fmt.Sprint("group=", i)))
		}

		holder, waiter := c.hold("free", "capacity=1"), c.start("free")
		f.await("free", "refused", 1) // it polls, because it has no connection to wait on
		holder.finish()
		waiter.wantPermit().finish()

		f.setCapacity("busy", 4)
		for _, t := range tasks {
			t.wantPermit().finish()
		}
	})
}

func TestTriesInFlightAreLimited(t *testing.T) {
	runAlone(t, oneNode, func(f *fixture) {
		network := f.proxy()
		c := f.client("addrs=" + network.Addr)
		c.hold("s", "capacity=300", "wait=0").finish()
		network.DropReplies()
		var tasks []*task
		for range 200 {
			tasks = append(tasks, c.start("s", "wait=0"))
		}
		f.await("s", "in_use", 128)
		time.Sleep(200 * time.Millisecond)
		if got := f.info("s", "in_use"); got != 128 {
			f.Errorf("the server got %d requests without answering one, want 128", got)
		}
		network.Shut()
		network.Restore()
		for _, t := range tasks {
			t.wantPermit().send("finish")
		}
		for _, t := range tasks {
			t.want("OK")
		}
	})
}

func TestFullServerDoesNotBlockFreeSemaphore(t *testing.T) {
	run(t, servers{modes: "one", flags: []string{"--max-clients", "10"}}, func(f *fixture) {
		c := f.client()
		c.hold("s", "capacity=1", "wait=0").finish() // connects, but opens no connection for waiting
		for range 10 {
			other := user.Dial(f, f.addrs[0])
			defer other.Close()
			_, _ = other.Do("PING") // the last ones are rejected
		}
		c.hold("s").finish()
	})
}

// The server passes its health checks, so there is no outage that would end all requests at once.
func TestQueuedTriesGiveUpTogether(t *testing.T) {
	runAlone(t, oneNode, func(f *fixture) {
		f.setCapacity("s", 0)
		network := f.proxy()
		network.HoldAcquires()
		defer network.Restore()
		c := f.client("addrs="+network.Addr, "retry=4000")
		var tasks []*task
		for range 1000 {
			tasks = append(tasks, c.start("s", "wait=0"))
		}
		testutil.Until(f, "all requests have ended", func() bool {
			return !slices.ContainsFunc(tasks, func(t *task) bool { return !happened(t.ended) })
		})
		for _, t := range tasks {
			t.want("Unavailable")
		}
	})
}
