//go:build sdk

package sdk

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// acquireWindow is how many acquires a library may have unanswered.
const acquireWindow = 128

// unsteadyServer passes its health checks, but answers some acquires with CLUSTERDOWN and grants all others. A real
// server does that during an election, or while one shard of a Redis Cluster is down.
type unsteadyServer struct {
	fails  func(name string, index int) bool // index counts the acquires of one connection from 0
	window int                               // how many acquires it collects before it answers the first; may be 0

	mu      sync.Mutex
	granted []string // the labels, in order
}

// serve answers the first window of acquires in one piece, so that the client has no other acquire on its way then.
func (s *unsteadyServer) serve(socket net.Conn) {
	defer socket.Close()
	conn := resptest.Over(socket)
	var replies strings.Builder
	acquires := 0
	for {
		request, err := conn.Receive(testutil.Timeout)
		if err != nil {
			return
		}

		switch args := request.([]any); args[0] {
		case "SEM.PING":
			replies.WriteString("+PONG\r\n")
		case "SEM.ACQUIRE":
			replies.WriteString(s.acquire(args, acquires))
			acquires++
		default:
			replies.WriteString(":1\r\n")
		}

		if acquires == 0 || acquires >= s.window {
			_, _ = io.WriteString(socket, replies.String())
			replies.Reset()
		}
	}
}

func (s *unsteadyServer) acquire(args []any, index int) (reply string) {
	if s.fails(args[1].(string), index) {
		return "-CLUSTERDOWN no leader\r\n"
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	label := ""
	if i := slices.Index(args, any("LABEL")); i >= 0 {
		label = args[i+1].(string)
	}
	s.granted = append(s.granted, label)

	// A library must find the fields by name, so their order is unusual, and the first is unknown.
	return "*12\r\n" +
		"$6\r\nfuture\r\n$5\r\ntoken\r\n" +
		"$8\r\nlease_ms\r\n:3600000\r\n" +
		"$8\r\nreplayed\r\n:0\r\n" +
		"$5\r\nslots\r\n*1\r\n*2\r\n:0\r\n:0\r\n" +
		"$4\r\nslot\r\n:0\r\n" +
		fmt.Sprintf("$5\r\ntoken\r\n:%d\r\n", len(s.granted))
}

func orderedLibraries(l library) bool { return l.keepsOrder }

func TestRetriedRequestsAreNotOvertaken(t *testing.T) {
	run(t, setup{modes: "one", only: orderedLibraries}, func(f *fixture) {
		server := &unsteadyServer{window: acquireWindow, fails: func(_ string, index int) bool { return index < acquireWindow }}
		tasks := f.client("addrs="+f.fakeServer(server.serve)).startMany(200, "s")
		f.finishAll(tasks)

		var want []string
		for i := range tasks {
			want = append(want, label(i))
		}
		server.mu.Lock()
		defer server.mu.Unlock()
		f.wantOrder(server.granted, want)
	})
}

func TestFailingSemaphoreDoesNotBlockAnother(t *testing.T) {
	run(t, setup{modes: "one", only: orderedLibraries}, func(f *fixture) {
		server := &unsteadyServer{window: acquireWindow, fails: func(name string, _ int) bool { return name == "down" }}
		c := f.client("addrs=" + f.fakeServer(server.serve))
		c.startMany(200, "down")
		f.finishAll(c.startMany(1, "s"))
	})
}

// No outage is declared and none ends, so only another acquire can show that the server has recovered.
func TestFailOpenDelayEndsWhenConnectedServerRecovers(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		// Without the delay, each library would give up after about three failures.
		server := &unsteadyServer{fails: func(_ string, index int) bool { return index < 6 }}
		c := f.client("addrs="+f.fakeServer(server.serve), "retry=100")
		c.start("s", "wait=0", "failopen=1", "failopendelay=1728000000").wantPermit().finish() // 20 days
	})
}

func TestFailOpenDelayPassesWhileConnectedServerFails(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		server := &unsteadyServer{fails: func(string, int) bool { return true }}
		c := f.client("addrs="+f.fakeServer(server.serve), "retry=100")
		c.start("s", "wait=0", "failopen=1", "failopendelay=500").wantFailOpen().finish()
	})
}

// Behind a balancer, the attempts alternate between a dead server and one that is alive but turns the client away.
func TestServerBehindBalancerPreventsFailingOpen(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		dead := f.proxy()
		dead.Shut()
		for reply, want := range map[string]string{
			"-MAXCLIENTS max number of clients reached": "Unavailable",
			"-DENIED protected mode":                    "ServerError:DENIED",
		} {
			balancer := f.serve(f.listen("tcp", "127.0.0.1:0"), f.impostor(reply), dead.Addr)
			c := f.client("addrs="+balancer.Addr+","+dead.Addr, "retry=3000")
			for balancer.Accepted() < 30 {
				c.start("s", "failopen=1").wantRejected().want(want)
			}
		}
	})
}

// The work has ended within its lease. That the release arrives after the lease does not make it a loss.
func TestLateReleaseIsNoLoss(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		network := f.proxy()
		holder := f.client("addrs="+network.Addr).hold("s", "capacity=1", shortLease)
		network.Shut()
		f.awaitNewConnection(network) // no attempt to release can get lost on the old connection
		holder.send("finish")

		f.await("s", "expirations", 1)
		network.Restore()
		holder.want("OK")
	})
}
