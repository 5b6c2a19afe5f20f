//go:build sdk

package sdk

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
	"github.com/semserver/semserver/tests/internal/user"
)

// This test runs first, while the drivers load their code.
func TestAcquireAndRelease(t *testing.T) {
	runAlone(t, allModes, func(f *fixture) {
		c := f.client()
		first, second := c.hold("s", "capacity=2"), c.hold("s", "wait=0")
		c.start("s", "wait=0").want("NoPermit")
		first.send("cancel").want("Canceled")
		c.hold("s").finish()

		h := only(f, f.admin.Holders(f.Context(), "s"))
		if second.holder != h.Holder || second.token != h.Token || second.slot != h.Slot {
			f.Errorf("got holder %s, token %d and slot %d, want %+v", second.holder, second.token, second.slot, h)
		}
		if s := second.inspect(); s.lost || s.token != fmt.Sprint(h.Token) || s.remainingMS < 3e6 || s.remainingMS > 3.6e6 {
			f.Errorf("got %+v, want token %d and almost an hour", s, h.Token)
		}
		second.finish()
	})
}

func TestWaitInOrder(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		c := f.client()
		tasks := []*task{c.hold("s", "capacity=1"), f.enqueue(c, "s"), f.enqueue(c, "s", "wait=60000")}
		c.start("s", "wait=200", "failopen=1").want("NoPermit")
		for _, t := range tasks {
			t.wantPermit().finish()
		}
	})
}

func TestWaitAboveMaxWait(t *testing.T) {
	run(t, servers{modes: "one", flags: []string{"--max-wait", "1s"}}, func(f *fixture) {
		c := f.client()
		holder, waiter := c.hold("s", "capacity=1"), c.start("s")
		start := time.Now()
		c.start("s", "wait=2500").want("NoPermit")
		if waited := time.Since(start); waited < 2400*time.Millisecond {
			f.Errorf("gave up after %v, want 2.5s", waited)
		}
		holder.finish()
		waiter.wantPermit().finish()
	})
}

func TestCancelWhileWaiting(t *testing.T) {
	run(t, allModes, func(f *fixture) {
		f.setCapacity("s", 0)
		c := f.client()
		waiter := f.enqueue(c, "s")
		if f.driver.name == "python" { // Python cannot interrupt another thread
			c.do("close").want("OK")
			waiter.await("ended", waiter.ended)
		} else {
			waiter.send("cancel").want("Canceled")
		}
		f.awaitNothingLeft()
		f.setCapacity("s", 1)
		f.client().hold("s").finish()
	})
}

func TestOperatorCancelsWait(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		f.setCapacity("s", 0)
		c := f.client()
		waiter := f.enqueue(c, "s")
		_, err := f.admin.Cancel(f.Context(), "s", only(f, f.admin.Waiters(f.Context(), "s")).Holder)
		f.must(err)
		waiter.want("NoPermit")

		waiter = f.enqueue(c, "s")
		operator := user.Dial(f, f.addrs[0])
		blocked := regexp.MustCompile(`(?m)^id=(\d+) .* flags=b `).FindStringSubmatch(fmt.Sprint(operator.MustDo("CLIENT", "LIST")))
		if blocked == nil {
			f.Fatal("CLIENT LIST has no blocked client")
		}
		operator.MustDo("CLIENT", "UNBLOCK", blocked[1], "ERROR")
		waiter.want("NoPermit")
	})
}

func TestOptionsReachServer(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		c := f.client()
		holder := c.hold("s", "capacity=3", "permits=3", "lease=7200000", "group=acme", "label=report")
		h := only(f, f.admin.Holders(f.Context(), "s"))
		if h.Permits != 3 || h.Remaining.Round(time.Hour) != 2*time.Hour || h.Group != "acme" || h.Client != "report" {
			f.Errorf("got %+v", h)
		}
		normal, urgent := f.enqueue(c, "s", "permits=3"), f.enqueue(c, "s", "permits=3", "priority=600000")
		holder.finish()
		urgent.wantPermit().finish()
		normal.wantPermit().finish()

		c.do("pause", "name=s", "for=600000").want("OK")
		if got := f.info("s", "paused_ms"); got < 500_000 || got > 600_000 {
			f.Errorf("paused for %d ms, want almost 600000", got)
		}
	})
}

func TestQueueFull(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		c := f.client()
		tasks := []*task{c.hold("s", "capacity=1"), f.enqueue(c, "s", "maxwaiters=2"), f.enqueue(c, "s", "maxwaiters=2")}
		c.start("s", "maxwaiters=2", "failopen=1").want("QueueFull")
		for _, t := range tasks {
			t.wantPermit().finish()
		}
	})
}

func TestQueueFullInProcess(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		f.setCapacity("s", 0)
		c := f.client("connections=4") // one request waits on the server, and five in the process
		burst := func() (tasks []*task) {
			for range 10 {
				tasks = append(tasks, c.start("s", "maxwaiters=5"))
			}
			return tasks
		}
		waiters := burst()
		testutil.Until(f, "four requests are rejected", func() bool {
			waiters = slices.DeleteFunc(waiters, func(t *task) bool { return happened(t.ended) && t.result == "QueueFull" })
			return len(waiters) == 6
		})

		f.setCapacity("s", 10)
		for _, t := range waiters {
			t.wantPermit().finish()
		}
		for _, t := range burst() { // the limit does not apply while permits are free
			t.wantPermit().finish()
		}
	})
}

func TestServerErrorsHaveCodes(t *testing.T) {
	run(t, oneNode, func(f *fixture) {
		c := f.client()
		t := c.start("typo", "failopen=1")
		if t.want("ServerError:NOSEM"); !strings.Contains(t.message, "typo") || !strings.Contains(t.message, "capacity") {
			f.Errorf("got %q, want the name and the fix", t.message)
		}
		c.start("s", "capacity=1", "permits=2").want("ServerError:TOOMANY")
	})
}
