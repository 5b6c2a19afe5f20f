//go:build sdk

package sdk

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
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
		clients := []*sdkClient{f.client(), f.client("addrs=" + f.addrs[len(f.addrs)-1])}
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

// cancelAll cancels tasks that wait for a semaphore with capacity 0.
func (f *fixture) cancelAll(name string, tasks []*task) {
	f.Helper()
	for _, t := range tasks {
		t.send("cancel")
	}
	if !f.driver.cancelsWait {
		// The tasks end as soon as they run, so the flood consists of releases.
		f.setCapacity(name, len(tasks))
	}
	for _, t := range tasks {
		t.want("Canceled")
	}
}

func Test10000WaitersOnOneConnection(t *testing.T) {
	semctl := testserver.Build(t, "cmd/semctl")
	runAlone(t, setup{modes: "one balancer", serial: true}, func(f *fixture) {
		f.setCapacity("s", 0)
		network := f.proxy()
		c := f.ownProcess("SEMSERVER_ADDR=" + network.Addr).newClient(f.T)
		tasks := f.enqueueMany(c, 10_000, "s")
		if got := network.Accepted(); got != 1 {
			f.Errorf("the client opened %d connections, want 1", got)
		}

		out, err := exec.Command(semctl, "--addr", f.addrs[0], "waiters", "s").Output()
		f.must(err)
		listed := map[string]bool{}
		for _, label := range regexp.MustCompile(`task-\d+`).FindAllString(string(out), -1) {
			listed[label] = true
		}
		if len(listed) != len(tasks) {
			f.Errorf("semctl lists %d waiters, want %d", len(listed), len(tasks))
		}

		// Ending them one by one is slow, and the next test covers it.
		c.driver.kill()
		f.do("SEM.DELETE", "s", "FORCE")
	})
}

// keepShortLease checks that a permit with a 3 s lease survives a flood of other commands on its connection.
func (f *fixture) keepShortLease(c *sdkClient, flood func()) {
	f.Helper()
	holder := c.hold("short", "capacity=1", "lease=3000")
	flood()
	if holder.inspect().lost {
		f.Fatal("the permit was lost during the flood")
	}
	f.awaitRenewal("short")
	holder.finish()
}

func TestShortLeaseSurvives5000Releases(t *testing.T) {
	runAlone(t, setup{modes: "one", serial: true}, func(f *fixture) {
		c := f.ownProcess().newClient(f.T)
		tasks := c.startMany(5000, "s", "capacity=5000")
		for _, t := range tasks {
			t.wantPermit()
		}
		f.keepShortLease(c, func() { f.finishAll(tasks) })
	})
}

func Test5000WaitersSurviveLeaderKill(t *testing.T) {
	runAlone(t, setup{modes: "three balancer", serial: true}, func(f *fixture) {
		f.setLeader(f.nodes[0].ID)
		f.setCapacity("s", 0)
		c := f.ownProcess().newClient(f.T)
		var tasks []*task
		f.keepShortLease(c, func() { tasks = f.enqueueMany(c, 5000, "s") })

		// This waiter stays connected, so it overtakes any request that loses its position.
		tasks = append(tasks, f.enqueue(f.client("addrs="+f.lastNodeAddr()), "s"))
		before := f.queue("s")

		// The client sends a new request after those that it has to resend.
		f.kill()
		tasks = append(tasks, c.start("s"))
		f.await("s", "waiters", int64(len(tasks)))
		f.wantOrder(f.queue("s")[:len(before)], before)
		f.wantInfo("s", "lost_node_waiters", 0)

		f.keepShortLease(c, func() {
			f.cancelAll("s", tasks)
			f.awaitIdle("s")
		})
	})
}
