//go:build sdk

package sdk

import (
	"cmp"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// shortLease is for tests that outlast a lease. All others use the servers' default of one hour, so that expiry
// cannot hide a leak.
const shortLease = "lease=4000"

// setup describes what a test needs.
type setup struct {
	modes      string
	flags      []string           // for every server
	tls        bool               // the flags turn TLS on
	acl        bool               // the flags require a login
	partitions bool               // the test calls cutOff
	serial     bool               // one driver runs at a time, because it needs the whole machine
	only       func(library) bool // selects the drivers; nil for all
}

// balanced lists the modes with a balancer for a test that tolerates a broken node.
const balanced = "balancer frozen cutoff killed"

var (
	allModes     = setup{modes: "one three redis " + balanced}
	commonModes  = setup{modes: "one " + balanced} // for behavior that does not depend on the backend
	bothBackends = setup{modes: "one redis"}       // for behavior that does not depend on the number of nodes

	// A test cannot start with a broken node if it breaks nodes itself, counts connections or has short timeouts.
	allHealthyModes    = setup{modes: "one three redis balancer"}
	commonHealthyModes = setup{modes: "one balancer"}
)

// with returns the setup with more flags for the servers.
func (s setup) with(flags ...string) setup {
	s.flags = slices.Concat(s.flags, flags)
	return s
}

// fixture is one test with one driver and its own servers.
//
// A client connects to the first node first, also through the balancer. So the tests break that node, and the
// operator observes through the last one.
type fixture struct {
	*testing.T
	setup  setup
	driver *driver

	nodes testserver.Nodes
	addrs []string // what a client is given: the addresses of the nodes, or of the balancer

	redis    *redisd.Server      // in Redis mode
	balancer *proxy.Proxy        // in the modes with a balancer
	cluster  *testserver.Cluster // in the modes with three nodes
	operator *resptest.Conn      // nil while it is not connected
}

func newFixture(t *testing.T, d *driver, mode string, s setup) *fixture {
	f := &fixture{T: t, setup: s, driver: d}
	f.Cleanup(f.disconnectOperator)

	cfg := testserver.Config{Flags: append([]string{"--default-lease", "1h"}, s.flags...)}
	switch mode {
	case "one":
		f.nodes = testserver.Nodes{cfg.Start(t)}
	case "redis":
		f.redis = redisd.Run(t, redisd.Durable()...)
		cfg.Redis = f.redis.URL()
		cfg.Flags = append(cfg.Flags, "--redis-timeout", "5s")
		f.nodes = testserver.Nodes{cfg.Start(t)}
	default:
		if s.acl { // nodes with logins do not start with an open peer port
			cfg.Flags = append(cfg.Flags, "--cluster-secret-file", writeFile(t, strings.Repeat("s", 32)))
		}
		cfg.NetworkFaults = s.partitions || mode == "cutoff"
		f.cluster = cfg.StartCluster(t, 3)
		f.nodes = f.cluster.Nodes
	}

	f.addrs = f.nodes.Addrs()
	if slices.Contains(strings.Fields(balanced), mode) {
		f.balancer = f.serve(f.listen("tcp", "127.0.0.1:0"), f.nodes.Addrs()...)
		f.addrs = []string{f.balancer.Addr}
	}

	faults := map[string]func(){"frozen": f.freeze, "cutoff": f.cutOff, "killed": f.kill}
	if fault := faults[mode]; fault != nil {
		f.setLeader(f.nodes[2].ID)
		fault()
	}
	return f
}

// freeze stops the first node. Its kernel still accepts connections, but nothing answers them.
func (f *fixture) freeze() { f.nodes[0].Pause() }

// cutOff separates the first node from its peers. Clients can still reach it.
func (f *fixture) cutOff() { f.cluster.Partition(netfault.Rule{Hold: true}, f.nodes[0]) }

// kill kills the first node.
func (f *fixture) kill() { f.nodes[0].Kill() }

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// poll is a slower testutil.Await, because many tests poll their servers at once.
func (f *fixture) poll(check func() error) {
	f.Helper()
	testutil.Await(f, func() error {
		err := check()
		if err != nil {
			time.Sleep(50 * time.Millisecond)
		}
		return err
	})
}

func (f *fixture) listen(network, addr string) net.Listener {
	f.Helper()
	l, err := net.Listen(network, addr)
	f.must(err)
	return l
}

// serve starts a proxy that ends with the test.
func (f *fixture) serve(l net.Listener, targets ...string) *proxy.Proxy {
	p := proxy.Serve(l, targets...)
	f.Cleanup(func() { p.Close() })
	return p
}

// proxy starts a proxy for the first node, or for the balancer.
func (f *fixture) proxy() *proxy.Proxy {
	return f.serve(f.listen("tcp", "127.0.0.1:0"), f.addrs[0])
}

// client creates a client that is closed when the test ends. By default, it knows all addresses and retries for longer
// than any test waits.
func (f *fixture) client(options ...string) *sdkClient {
	f.Helper()
	given := parseFields(strings.Join(options, " "))
	if given["addrs"] == "" {
		options = append(options, "addrs="+strings.Join(f.addrs, ","))
	}
	if given["retry"] == "" {
		options = append(options, "retry=60000")
	}
	c := f.driver.newClient(f.T, options...)
	f.Cleanup(func() { c.do("close").want("OK") })
	return c
}

// lastNodeAddr returns an address that the faults of the first node do not touch.
func (f *fixture) lastNodeAddr() string { return f.nodes[len(f.nodes)-1].Addr }

// ownProcess starts a driver for this test alone. Unless env says otherwise, SEMSERVER_ADDR lists all addresses.
func (f *fixture) ownProcess(env ...string) *driver {
	return f.startProcess(f.driver.command, append([]string{"SEMSERVER_ADDR=" + strings.Join(f.addrs, ",")}, env...)...)
}

func (f *fixture) startProcess(command []string, env ...string) *driver {
	d, err := startDriver(f.driver.name, command, env...)
	f.must(err)
	f.Cleanup(func() {
		d.kill()
		if f.Failed() {
			f.Logf("standard error:\n%s", d.logTail())
		}
	})
	return d
}

// enqueue starts a task and waits until the server has queued it.
func (f *fixture) enqueue(c *sdkClient, name string, options ...string) *task {
	f.Helper()
	before := f.info(name, "waiters")
	t := c.start(name, options...)
	f.await(name, "waiters", before+1)
	return t
}

// enqueueMany is like enqueue for n tasks, which start at once.
func (f *fixture) enqueueMany(c *sdkClient, n int, name string, options ...string) []*task {
	f.Helper()
	before := f.info(name, "waiters")
	tasks := c.startMany(n, name, options...)

	// Each thousand gets its own timeout, because Python takes long to start 10,000 threads on a busy machine.
	for queued := 0; queued < n; {
		queued = min(queued+1000, n)
		f.await(name, "waiters", before+int64(queued))
	}
	return tasks
}

// finishAll lets each task finish as soon as it runs. All must get a permit.
func (f *fixture) finishAll(tasks []*task) {
	f.Helper()
	var wg sync.WaitGroup
	f.Cleanup(wg.Wait)
	for _, t := range tasks {
		wg.Go(func() {
			select {
			case <-t.entered:
				t.send("finish")
			case <-f.Context().Done():
			}
		})
	}
	for _, t := range tasks {
		t.wantPermit().want("OK")
	}
}

// grantOrder returns the holder IDs of tasks that have run, in the order of their grants.
func grantOrder(tasks []*task) []string {
	byToken := func(a, b *task) int { return cmp.Compare(a.token, b.token) }
	var holders []string
	for _, t := range slices.SortedFunc(slices.Values(tasks), byToken) {
		holders = append(holders, t.holder)
	}
	return holders
}

// wantOrder compares two long lists, and reports the first difference.
func (f *fixture) wantOrder(got, want []string) {
	f.Helper()
	if len(got) != len(want) {
		f.Fatalf("got %d requests, want %d", len(got), len(want))
	}
	for i := range want {
		if got[i] != want[i] {
			f.Fatalf("position %d of %d has %s, which belongs at %d", i, len(want), got[i], slices.Index(want, got[i]))
		}
	}
}
