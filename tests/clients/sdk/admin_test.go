//go:build sdk

package sdk

import (
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// wantFields checks the fields that want names, as in "capacity=1 in_use=0".
func (f *fixture) wantFields(got map[string]string, want string) {
	f.Helper()
	for key, value := range parseFields(want) {
		if got[key] != value {
			f.Errorf("%s: got %q, want %s", key, got[key], value)
		}
	}
}

func TestCreateAndResize(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		c := f.client()
		c.do("info", "name=s").want("ServerError:NOSEM")
		c.do("resize", "name=s", "capacity=1").want("ServerError:NOSEM")

		c.call("create", "s", "capacity=3")
		c.call("create", "s", "capacity=3")
		c.do("create", "name=s", "capacity=4").want("ServerError:CONFLICT")
		c.call("create", "s", "capacity=4", "ifabsent=1")
		f.wantFields(c.call("info", "s"), `capacity=3 in_use=0 available=3 holders=0 waiters=0
			lease=-1 maxlease=-1 maxhold=-1 quarantine=-1 idle=-1 grouplimit=-1 maxwaiters=-1 rate=-1 rateperiod=-1
			rateburst=-1 budget=-1 budgetperiod=-1 budgetburst=-1 grouprate=-1 groupbudget=-1 budget_available=0 wait_reason=none`)

		holder := c.hold("s", "permits=2")
		waiter := f.enqueue(c, "s", "permits=3")
		f.wantFields(c.call("info", "s"), "capacity=3 in_use=2 available=1 holders=1 waiters=1 wait_reason=capacity")
		holder.finish()
		waiter.wantPermit()
		f.wantFields(c.call("resize", "s", "capacity=7"), "capacity=7 in_use=3 available=4")
		waiter.finish()
		f.wantFields(c.call("resize", "s", "capacity=0"), "capacity=0 in_use=0 available=0")
		f.wantFields(c.call("info", "s"), fmt.Sprint("revision=", f.info("s", "revision")))
	})
}

// Calls that have read the same revision compete for it, and all but one must repeat.
func TestConcurrentResizesAllSucceed(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		f.setCapacity("s", 0)
		clients := []*sdkClient{f.client(), f.client()}
		var resizes []*task
		for i := range 20 {
			resizes = append(resizes, clients[i%2].do("resize", "name=s", fmt.Sprint("capacity=", i+1)))
		}
		for i, resize := range resizes {
			resize.want("OK")
			f.wantFields(parseFields(resize.message), fmt.Sprint("capacity=", i+1))
		}
	})
}

func TestChangesThatAlwaysComeSecondFail(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		f.setCapacity("s", 1)
		c := f.client("addrs="+f.fakeServer(f.overtakeChanges), "retry=3000")
		c.call("pause", "s", "for=600000") // it names no revision

		for _, change := range []*task{
			c.do("resize", "name=s", "capacity=2"),
			c.do("setgroup", "name=s", "group=acme", "limit=1"),
			c.do("pause", "name=s", "for=0"),
		} {
			change.want("ServerError:CONFLICT")
		}
		f.wantInfo("s", "capacity", 1)
		f.wantInfo("s", "groups", 0)
		if f.info("s", "paused_ms") == 0 {
			f.Error("the pause has ended")
		}
	})
}

// overtakeChanges passes a client's commands on to the server, but raises the revision of "s" ahead of each change.
func (f *fixture) overtakeChanges(socket net.Conn) {
	var replies sync.WaitGroup
	defer replies.Wait()
	defer socket.Close()

	rival, err := resptest.Dial(f.addrs[0])
	if err != nil {
		return
	}
	defer rival.Close()

	upstream, err := net.Dial("tcp", f.addrs[0])
	if err != nil {
		return
	}
	defer upstream.Close()
	replies.Go(func() { _, _ = io.Copy(socket, upstream) })

	client := resptest.Over(socket)
	server := resptest.Over(upstream)
	for {
		request, err := client.Receive(testutil.Timeout)
		if err != nil {
			return
		}
		args := request.([]any)
		if slices.Contains([]any{"SEM.RESIZE", "SEM.GROUP", "SEM.PAUSE"}, args[0]) {
			if _, err := rival.Do("SEM.RESIZE", "s", 1); err != nil {
				return
			}
		}
		if err := server.Send(args...); err != nil {
			return
		}
	}
}

func TestSettings(t *testing.T) {
	const settings = "lease=11000 maxlease=12000 maxhold=13000 quarantine=1500 idle=900000 grouplimit=2 maxwaiters=7 " +
		"rate=9 rateperiod=60000 rateburst=3 budget=5000000000 budgetperiod=86400000 budgetburst=4000000000 " +
		"grouprate=8 grouprateperiod=30000 grouprateburst=2 groupbudget=700 groupbudgetperiod=3600000 groupbudgetburst=600"
	const infoFields = "lease_ms=11000 max_lease_ms=12000 max_hold_ms=13000 quarantine_ms=1500 idle_ms=900000 " +
		"group_limit=2 max_waiters=7 rate=9 rate_period_ms=60000 rate_burst=3 " +
		"budget=5000000000 budget_period_ms=86400000 budget_burst=4000000000 " +
		"group_rate=8 group_rate_period_ms=30000 group_rate_burst=2 group_budget=700 group_budget_period_ms=3600000 group_budget_burst=600"
	run(t, commonModes, func(f *fixture) {
		c := f.client()
		options := append(strings.Fields(settings), "capacity=5")
		c.call("create", "created", options...)
		f.setCapacity("resized", 1)
		c.call("resize", "resized", options...)

		for _, name := range []string{"created", "resized"} {
			// The server is asked too, because two opposite mistakes in the library would cancel out.
			for key, value := range parseFields(infoFields) {
				if got := f.info(name, key); fmt.Sprint(got) != value {
					f.Errorf("%s of %q: got %d, want %s", key, name, got, value)
				}
			}
			f.wantFields(c.call("info", name), settings)
		}

		c.call("resize", "created", "capacity=6", "maxwaiters=8")
		f.wantFields(c.call("info", "created"), settings+" capacity=6 maxwaiters=8")

		// Without a burst, the server keeps the chosen one.
		c.call("resize", "created", "capacity=6", "rate=0", "rateperiod=0", "budget=2000", "budgetperiod=1000")
		f.wantFields(c.call("info", "created"), "rate=-1 rateburst=-1 budget=2000 budgetperiod=1000 budgetburst=4000000000")
	})
}

func TestSetGroup(t *testing.T) {
	run(t, commonModes, func(f *fixture) {
		f.setCapacity("s", 5)
		c := f.client()
		for _, step := range []struct{ options, want string }{
			{"limit=3 weight=2", "[[acme 0 0 3 2 none 0 0 -1 -1 -1 -1 -1 -1 0 3 -1 -1]]"},
			{"limit=0", "[[acme 0 0 0 2 none 0 0 -1 -1 -1 -1 -1 -1 0 0 -1 -1]]"},
			{"rate=9 rateperiod=60000 rateburst=3 budget=2000 budgetperiod=1000", "[[acme 0 0 0 2 none 0 0 9 60000 3 2000 1000 2000 2000 0 9 2000]]"},
			{"reset=1", "[]"},
		} {
			c.call("setgroup", "s", strings.Fields("group=acme "+step.options)...)
			if got := fmt.Sprint(f.rows("SEM.GROUPS", "s")); got != step.want {
				f.Errorf("after %s: got the groups %s, want %s", step.options, got, step.want)
			}
		}
	})
}

func TestPause(t *testing.T) {
	run(t, bothBackends, func(f *fixture) {
		f.setCapacity("s", 1)
		c := f.client()
		c.call("pause", "s", "for=600000")
		reported, err := strconv.ParseFloat(c.call("info", "s")["paused"], 64)
		f.must(err)
		for _, got := range []int64{f.info("s", "paused_ms"), int64(reported)} {
			if got < 500_000 || got > 610_000 {
				f.Errorf("paused for %d ms, want about 600000", got)
			}
		}

		waiter := f.enqueue(c, "s")
		c.call("pause", "s", "for=0")
		waiter.wantPermit().finish()
	})
}

func TestPauseGroup(t *testing.T) {
	run(t, setup{modes: "one"}, func(f *fixture) {
		f.setCapacity("s", 1)
		c := f.client()
		c.call("pause", "s", "for=600000", "group=acme")
		waiter := f.enqueue(c, "s", "group=acme")
		c.hold("s", "group=other").finish()

		c.call("pause", "s", "for=0", "group=acme")
		waiter.wantPermit().finish()
	})
}

func TestListings(t *testing.T) {
	const holders = 1100 // more than the largest page
	run(t, allModes, func(f *fixture) {
		f.setCapacity("s", holders)
		c := f.client()
		f.wantFields(c.call("holders", "s"), "count=0 first=-")
		f.wantFields(c.call("waiters", "s"), "count=0 first=-")

		// Redis mode lists many holders in no fixed order, so check the first one while it is alone.
		f.do("SEM.ACQUIRE", "s", "HOLDER", "h")
		f.wantFields(c.call("holders", "s"), "count=1 first=h")

		// One pipeline, because a round trip for each would take seconds.
		pipeline := resptest.NewClient(f, f.lastNodeAddr())
		for range holders - 1 {
			pipeline.MustSend("SEM.ACQUIRE", "s")
		}
		f.await("s", "holders", holders)
		waiters := []*task{f.enqueue(c, "s"), f.enqueue(c, "s")}
		f.wantFields(c.call("holders", "s"), fmt.Sprint("count=", holders))
		f.wantFields(c.call("waiters", "s"), "count=2 first="+f.queue("s")[0])

		f.setCapacity("s", holders+len(waiters))
		f.finishAll(waiters)
		f.do("SEM.DELETE", "s", "FORCE")
	})
}
