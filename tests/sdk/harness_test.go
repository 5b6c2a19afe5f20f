//go:build sdk

package sdk

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/node"
	"github.com/semserver/semserver/tests/internal/user"
	"github.com/semserver/semserver/tests/proxy"
	"github.com/semserver/semserver/tests/redisd"
)

// shortLease is for tests that outlast a lease. All others use the servers' default of one hour, so that expiry
// cannot hide a leak.
const shortLease = "lease=4000"

// servers describes the servers that a test needs.
type servers struct {
	modes string
	flags []string
	admin client.Config // TLS and login
}

var (
	oneNode    = servers{modes: "one"}
	threeNodes = servers{modes: "three"}
	allModes   = servers{modes: "one three redis"}
)

// fixture is one test with one driver and its own servers.
type fixture struct {
	*testing.T
	driver  *driver
	nodes   []*node.Node
	addrs   []string
	redis   *redisd.Server // in Redis mode
	restart func() error   // starts the nodes that have stopped
	admin   *client.Client
}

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
			time.Sleep(100 * time.Millisecond)
		}
		return err
	})
}

func (f *fixture) startServers(mode string, config servers) {
	flags := append([]string{"--default-lease", "1h"}, config.flags...)
	switch mode {
	case "one":
		f.startSingle(f.TempDir(), flags)
	case "redis":
		f.redis = redisd.Run(f, redisd.Durable()...)
		f.startSingle("", append(flags, "--redis", f.redis.URL(), "--redis-timeout", "5s"))
	case "three":
		trio, err := node.StartTrio(binary, f.TempDir(), flags...)
		f.must(err)
		f.Cleanup(trio.Kill)
		f.nodes, f.addrs, f.restart = trio.Nodes, trio.Addrs(), trio.Complete
	}
	// The libraries start with the first node, so the tests break that one and observe through the last.
	config.admin.Addrs, config.admin.RetryTimeout = f.addrs[len(f.addrs)-1:], testutil.Timeout
	var err error
	f.admin, err = client.New(config.admin)
	f.must(err)
	f.Cleanup(func() { f.admin.Close() })
}

func (f *fixture) startSingle(data string, flags []string) {
	addr, err := node.FreeAddr()
	f.must(err)
	f.nodes, f.addrs = make([]*node.Node, 1), []string{addr}
	f.restart = func() (err error) {
		if f.nodes[0], err = node.Start(binary, addr, data, flags...); err == nil {
			f.Cleanup(f.nodes[0].Kill)
		}
		return err
	}
	f.must(f.restart())
}

// proxy starts a proxy for the first node.
func (f *fixture) proxy() *proxy.Proxy {
	p, err := proxy.Start(f.addrs[0])
	f.must(err)
	f.Cleanup(func() { p.Close() })
	return p
}

// client creates a client that is closed when the test ends. By default, it knows all servers and retries for longer
// than any test waits.
func (f *fixture) client(options ...string) *sdkClient {
	for key, value := range map[string]string{"addrs=": strings.Join(f.addrs, ","), "retry=": "60000"} {
		if !slices.ContainsFunc(options, func(o string) bool { return strings.HasPrefix(o, key) }) {
			options = append(options, key+value)
		}
	}
	c := f.driver.newClient(f.T, options...)
	f.Cleanup(func() { c.do("close").want("OK") })
	return c
}

// ownProcess starts a driver for this test alone, and returns a client that is configured by the environment.
func (f *fixture) ownProcess() *sdkClient {
	d, err := startDriver(f.driver.name, "SEMSERVER_ADDR="+strings.Join(f.addrs, ","))
	f.must(err)
	f.Cleanup(func() {
		d.kill()
		f.Logf("standard error:\n%s", &d.stderr)
	})
	return d.newClient(f.T)
}

// setCapacity creates or resizes a semaphore. With capacity 0, all requests wait.
func (f *fixture) setCapacity(name string, capacity int64) {
	f.Helper()
	f.poll(func() error {
		if _, err := f.admin.Resize(f.Context(), name, capacity, client.Settings{}); err == nil {
			return nil
		}
		return f.admin.Create(f.Context(), name, capacity, client.CreateOptions{})
	})
}

func (f *fixture) setLeader(id string) {
	f.Helper()
	f.poll(func() error { return f.admin.TransferLeadership(f.Context(), id) })
}

// info returns a field of SEM.INFO.
func (f *fixture) info(name, field string) int64 {
	f.Helper()
	fields, err := f.admin.Info(f.Context(), name)
	f.must(err)
	return fields.Int(field)
}

// await waits for a field of SEM.INFO to reach a minimum.
func (f *fixture) await(name, field string, want int64) {
	f.Helper()
	f.poll(func() error {
		if got := f.info(name, field); got < want {
			return fmt.Errorf("%s of %q: got %d, want %d", field, name, got, want)
		}
		return nil
	})
}

func (f *fixture) awaitRenewal(name string) {
	f.Helper()
	f.await(name, "renewals", f.info(name, "renewals")+1)
}

// enqueue starts a task and waits until the server has queued it.
func (f *fixture) enqueue(c *sdkClient, name string, options ...string) *task {
	f.Helper()
	before := f.info(name, "waiters")
	t := c.start(name, options...)
	f.await(name, "waiters", before+1)
	return t
}

func (f *fixture) awaitNothingLeft() {
	f.Helper()
	f.poll(func() error {
		for name, err := range f.admin.Names(f.Context(), "*") {
			f.must(err)
			if waiters, inUse := f.info(name, "waiters"), f.info(name, "in_use"); waiters+inUse > 0 {
				return fmt.Errorf("%q still has %d permits in use and %d waiters", name, inUse, waiters)
			}
		}
		return nil
	})
}

// stat returns a field of a node's INFO.
func (f *fixture) stat(node int, field string) (n int) {
	f.Helper()
	c := user.Dial(f, f.addrs[node])
	defer c.Close()
	_, value, _ := strings.Cut(fmt.Sprint(c.MustDo("INFO")), "\n"+field+":")
	_, err := fmt.Sscan(value, &n)
	f.must(err)
	return n
}

// only returns the row of a listing that must have exactly one.
func only[T any](f *fixture, listing iter.Seq2[T, error]) T {
	f.Helper()
	var rows []T
	for row, err := range listing {
		f.must(err)
		rows = append(rows, row)
	}
	if len(rows) != 1 {
		f.Fatalf("got %+v, want one row", rows)
	}
	return rows[0]
}
