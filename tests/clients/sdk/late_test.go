//go:build sdk

package sdk

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// A library that gets no reply sends its command again through another node. The first copy is not gone: it waits in a
// socket buffer, and can arrive after the caller has made a newer change. These tests check that it then changes nothing.

func TestLateCopiesFromFrozenNode(t *testing.T) {
	run(t, setup{modes: "three redis"}, func(f *fixture) {
		if f.redis != nil {
			f.nodes = append(f.nodes, testserver.StartRedisMode(f, f.redis.URL(), f.nodes[0].Flags...))
		}
		f.wantLateCopiesIgnored(f.nodes[0].Addr, f.freeze, f.nodes[0].Resume)
	})
}

func TestLateCopiesAfterDroppedPackets(t *testing.T) {
	const lossDuration = 8 * time.Second
	run(t, setup{modes: "three"}, func(f *fixture) {
		link := &lossyListener{Listener: f.listen("tcp", "127.0.0.1:0")}
		var end time.Time
		drop := func() {
			f.must(link.dropPackets())
			end = time.Now().Add(lossDuration)
		}
		repair := func() {
			time.Sleep(time.Until(end))
			f.must(link.passPackets())
		}
		f.wantLateCopiesIgnored(f.serve(link, f.nodes[0].Addr).Addr, drop, repair)
	})
}

// lateCopy is one call whose first copy arrives late. Each has its own semaphore and its own client.
type lateCopy struct {
	command  string // the name of the command that is late
	conflict bool   // the server rejects the late copy with CONFLICT

	start     func() // makes the client send the command, and does not wait for it
	supersede func() // waits until the call has succeeded, and then makes the newer change
	check     func() // checks that the newer change is in force, and gives up any permit
}

// lateCopies returns a function for each call to test. It prepares the call for a client of the given address.
func (f *fixture) lateCopies() []func(addr string) lateCopy {
	// The renewal is first, because it takes seconds to start. The other calls would spend them on retries.
	all := []func(string) lateCopy{f.lateRenewal, f.lateRelease, f.lateResize, f.lateResume}
	if f.redis == nil {
		all = append(all, f.lateSetGroup) // Redis mode has no groups
	}
	if f.driver.name == "go" {
		// semctl uses the Go client. It is built now, while no lease runs.
		semctl := testserver.Build(f, "cmd/semctl")
		all = append(all, func(addr string) lateCopy { return f.lateSemctlRelease(semctl, addr) })
	}
	return all
}

// wantLateCopiesIgnored makes all calls during one fault of the first node, which clients reach at firstAddr.
//
// The fault must begin when the changes are on their way. Any earlier, it would only delay the reads that precede them.
// So each client knows only a balancer of its own, which holds the change back until the fault has begun.
func (f *fixture) wantLateCopiesIgnored(firstAddr string, beginFault, endFault func()) {
	if f.cluster != nil {
		f.setLeader(f.nodes[2].ID)
	}

	var copies []lateCopy
	var balancers []*proxy.Proxy
	for _, prepare := range f.lateCopies() {
		balancer := f.serve(f.listen("tcp", "127.0.0.1:0"), firstAddr)
		late := prepare(balancer.Addr)
		balancer.Hold(late.command)
		copies = append(copies, late)
		balancers = append(balancers, balancer)
	}
	for i, late := range copies {
		late.start()
		testutil.Until(f, "the balancer holds "+late.command, func() bool { return balancers[i].Held() > 0 })
	}

	before := f.firstNodeMetrics()
	beginFault()
	for _, balancer := range balancers {
		balancer.SetTargets(f.nodes[1:].Addrs()...)
		balancer.Restore()
	}
	for _, late := range copies {
		late.supersede()
	}
	endFault()
	after := f.awaitLateCopies(copies, before)

	wantConflicts := 0.0
	for _, late := range copies {
		late.check()
		if late.conflict {
			wantConflicts++
		}
	}

	// A late copy must be harmless because of its revision, and not because the node happened to have no leader.
	const conflicts = `semserver_errors_total{code="CONFLICT"}`
	if got := after[conflicts] - before[conflicts]; got < wantConflicts {
		f.Errorf("the first node has rejected %v late copies with CONFLICT, want %v", got, wantConflicts)
	}
}

// awaitLateCopies waits until the first node has received and executed the late copies, and returns its metrics.
func (f *fixture) awaitLateCopies(copies []lateCopy, before map[string]float64) map[string]float64 {
	f.Helper()
	want := map[string]float64{}
	for _, late := range copies {
		want[fmt.Sprintf("semserver_commands_total{command=%q}", strings.ToLower(late.command))]++
	}

	f.poll(func() error {
		after := f.firstNodeMetrics()
		for series, count := range want {
			if got := after[series] - before[series]; got < count {
				return fmt.Errorf("%s has grown by %v, want %v late copies", series, got, count)
			}
		}

		// The clients have left. The node closes each of their connections when it has executed its last command.
		if open := after["semserver_connections"]; open > 0 {
			return fmt.Errorf("the first node still has %v connections", open)
		}
		return nil
	})

	// A scrape is not atomic. The last one may have read the errors before the copies were rejected.
	return f.firstNodeMetrics()
}

// firstNodeMetrics returns the value of each series, by its name and labels.
func (f *fixture) firstNodeMetrics() map[string]float64 {
	f.Helper()
	response, err := http.Get("http://" + f.nodes[0].HTTP + "/metrics")
	f.must(err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	f.must(err)

	metrics := map[string]float64{}
	for line := range strings.Lines(string(body)) {
		series, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		if value, err := strconv.ParseFloat(text, 64); err == nil {
			metrics[series] = value
		}
	}
	return metrics
}

// defaultClient is like client, but sets no option other than the address.
func (f *fixture) defaultClient(addr string) *sdkClient {
	f.Helper()
	c := f.driver.newClient(f.T, "addrs="+addr)
	f.Cleanup(func() { c.do("close").want("OK") })
	return c
}

func (f *fixture) lateResize(addr string) lateCopy {
	f.setCapacity("resized", 5)
	c := f.defaultClient(addr)
	var first *task
	return lateCopy{
		command:  "SEM.RESIZE",
		conflict: true,
		start:    func() { first = c.do("resize", "name=resized", "capacity=100") },
		supersede: func() {
			first.want("OK")
			c.call("resize", "resized", "capacity=2")
		},
		check: func() {
			if got := f.info("resized", "capacity"); got != 2 {
				f.Errorf("a late resize has changed the capacity from 2 to %d", got)
			}
		},
	}
}

func (f *fixture) lateSetGroup(addr string) lateCopy {
	f.setCapacity("shared", 100)
	c := f.defaultClient(addr)
	var first *task
	return lateCopy{
		command:  "SEM.GROUP",
		conflict: true,
		start:    func() { first = c.do("setgroup", "name=shared", "group=acme", "limit=100") },
		supersede: func() {
			first.want("OK")
			c.call("setgroup", "shared", "group=acme", "limit=2")
		},
		check: func() {
			const limitColumn = 3
			if got := f.rows("SEM.GROUPS", "shared")[0][limitColumn]; got != int64(2) {
				f.Errorf("a late set_group has changed the limit from 2 to %v", got)
			}
		},
	}
}

func (f *fixture) lateResume(addr string) lateCopy {
	f.setCapacity("paused", 1)
	f.do("SEM.PAUSE", "paused", 600_000)
	c := f.defaultClient(addr)
	var first *task
	return lateCopy{
		command:  "SEM.PAUSE",
		conflict: true,
		start:    func() { first = c.do("pause", "name=paused", "for=0") },
		supersede: func() {
			first.want("OK")
			f.wantInfo("paused", "paused_ms", 0)
			c.call("pause", "paused", "for=600000")
		},
		check: func() {
			if f.info("paused", "paused_ms") == 0 {
				f.Error("a late resume has ended a newer pause")
			}
		},
	}
}

func (f *fixture) lateRenewal(addr string) lateCopy {
	const (
		lease  = 15_000 // leaves 10 seconds to renew through another node
		longer = 3_600_000
	)
	holder := f.defaultClient(addr).hold("renewed", "capacity=1", fmt.Sprint("lease=", lease))
	renewals := f.info("renewed", "renewals")
	return lateCopy{
		command: "SEM.RENEW",
		start:   func() {}, // the library renews after a third of the lease
		supersede: func() {
			f.await("renewed", "renewals", renewals+1)
			f.do("SEM.RENEW", "renewed", holder.holder, "LEASE", longer)
		},
		check: func() {
			if got := f.onlyHolder("renewed").leaseMS; got <= lease {
				f.Errorf("a late renewal has shortened the lease from %d to %d ms", longer, got)
			}
			holder.finish()
		},
	}
}

func (f *fixture) lateRelease(addr string) lateCopy {
	holder := f.defaultClient(addr).hold("released", "capacity=1")
	return lateCopy{
		command: "SEM.RELEASE",
		start:   func() { holder.send("finish") },
		supersede: func() {
			holder.want("OK")
			f.awaitIdle("released")
			f.acquire("released", holder.holder)
		},
		check: func() {
			if f.do("SEM.RELEASE", "released", holder.holder) != int64(1) {
				f.Error("a late release of the library has ended a newer grant")
			}
		},
	}
}

func (f *fixture) lateSemctlRelease(binary, addr string) lateCopy {
	f.acquire("k", "nightly", "CAPACITY", 1)
	var output testutil.LogBuffer
	semctl := exec.CommandContext(f.Context(), binary, "release", "k", "nightly")
	semctl.Env = append(os.Environ(), "SEMSERVER_ADDR="+addr)
	semctl.Stdout = &output
	semctl.Stderr = &output
	return lateCopy{
		command: "SEM.RELEASE",
		start:   func() { f.must(semctl.Start()) },
		supersede: func() {
			if err := semctl.Wait(); err != nil {
				f.Fatalf("semctl release: %v\n%s", err, output.String())
			}
			f.wantInfo("k", "in_use", 0)
			f.acquire("k", "nightly")
		},
		check: func() {
			if f.do("SEM.RELEASE", "k", "nightly") != int64(1) {
				f.Error("a late release of semctl has ended a newer grant")
			}
		},
	}
}
