package scenario

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
)

const (
	wait  = 30_000 // milliseconds; never reached
	pairs = 100
)

// runner runs the scenario.
type runner struct {
	Library
	ctx    context.Context
	client Client // with default settings
	used   []string
	a      string // the semaphore of the first steps
	second int64  // token granted to the waiter
}

// step is one test. It returns a note for the report.
type step struct {
	name string
	run  func() string
}

func (t *runner) steps() []step {
	return []step{
		{"connect2", t.connect2}, {"connect3", t.connect3}, {"create", t.create}, {"acquire", t.acquire},
		{"wait", t.wait}, {"timeout", t.timeOut}, {"renew", t.renew}, {"release2", t.releaseTwice},
		{"pipeline", t.pipeline}, {"transaction", t.transaction}, {"binary", t.binary}, {"errors", t.errors},
		{"blocking", t.blocking}, {"restart", t.restart}, {"password", t.password}, {"tls", t.tls}, {"clean", t.clean},
	}
}

// Run runs all steps and prints one line for each.
func (l Library) Run() {
	t := &runner{Library: l, ctx: context.Background()}
	for _, s := range t.steps() {
		outcome := "ok"
		detail := ""
		func() {
			defer func() {
				if failure := recover(); failure != nil {
					outcome = "failed"
					detail = fmt.Sprint(failure)
				}
			}()
			detail = s.run()
		}()
		fmt.Printf("%s\t%s\t%s\n", s.name, outcome, strings.Join(strings.Fields(detail), " "))
	}
}

// name returns a semaphore key and registers it for the final leak check.
func (t *runner) name(suffix string) string {
	key := Variable("SEMSERVER_KEY") + suffix
	t.used = append(t.used, key)
	return key
}

func (t *runner) semaphore(suffix string, capacity int) string {
	key := t.name(suffix)
	Check("CREATE", Send(t.client, "SEM.CREATE", key, capacity), "OK")
	return key
}

func (t *runner) open(o Options) Client {
	c, err := t.Open(o)
	Must(err)
	return c
}

// take acquires a permit that must be free.
func (t *runner) take(c Client, key, holder string) *Grant {
	grant, err := c.Acquire(t.ctx, key, holder)
	Must(err)
	Check("a grant for "+holder, grant != nil, true)
	return grant
}

func (t *runner) mustRelease(key, holder string) {
	released, err := t.client.Do(t.ctx, "SEM.RELEASE", key, holder)
	Must(err)
	Check(holder+" released", released, int64(1))
}

func (t *runner) connect2() string {
	c := t.open(Options{Addr: Variable("SEMSERVER_ADDR"), RESP2: true})
	defer c.Close()
	t.speaks("resp=2", c)
	return ""
}

func (t *runner) connect3() string {
	t.client = t.open(Options{Addr: Variable("SEMSERVER_ADDR")})
	t.speaks("resp=3", t.client)
	return "by default"
}

func (t *runner) speaks(resp string, c Client) {
	Check(resp, strings.Contains(fmt.Sprint(Send(c, "CLIENT", "INFO")), resp), true)
	key := t.name(resp)
	Check("lease", t.take(c, key, "one").Lease, int64(30_000))
	Check("capacity", InfoField(c, key, "capacity"), int64(8))
	_, list := Send(c, "SEM.INFO", key).([]any)
	Check("SEM.INFO is a list", list, resp == "resp=2")
	released, err := c.Do(t.ctx, "SEM.RELEASE", key, "one")
	Must(err)
	Check("released", released, int64(1))
}

func (t *runner) create() string {
	t.a = t.semaphore("a", 1)
	Check("capacity", InfoField(t.client, t.semaphore("c", 3), "capacity"), int64(3))
	return ""
}

func (t *runner) acquire() string {
	grant := Send(t.client, "SEM.ACQUIRE", t.a, "HOLDER", "slots", "LEASE", 60_000, "DETAILS")
	token, _ := field(grant, "token").(int64)
	Check("token is a positive integer", token > 0, true)
	Check("slots", field(grant, "slots"), []any{[]any{int64(0), int64(0)}})
	t.mustRelease(t.a, "slots")
	first := t.take(t.client, t.a, "first")
	Check("token grows", first.Token > token, true)
	Check("slot and lease", []int64{first.Slot, first.Lease}, []int64{0, 30_000})
	none, err := t.client.Acquire(t.ctx, t.a, "nobody")
	Must(err)
	Check("none left", none == nil, true)
	return ""
}

func (t *runner) wait() string {
	before := t.take(t.client, t.a, "first")
	waiter := Background(func() (*Grant, error) { return t.client.AcquireWaiting(t.ctx, t.a, "second", wait) })
	Until("second is queued", func() bool { return Waited(t.client, t.a, "second") >= 0 })
	t.mustRelease(t.a, "first")
	t.second = Await(waiter).Token
	Check("its token is greater", t.second > before.Token, true)
	return ""
}

func (t *runner) timeOut() string {
	none, err := t.client.AcquireWaiting(t.ctx, t.a, "third", 200)
	Must(err)
	Check("reply after WAIT", none == nil, true)
	return ""
}

func (t *runner) renew() string {
	for token, want := range map[int64]int64{t.second: 30_000, t.second - 1: 0} {
		lease, err := t.client.Renew(t.ctx, t.a, "second", token)
		Must(err)
		Check("lease", lease, want)
	}
	return ""
}

func (t *runner) releaseTwice() string {
	release := func(token int64) int64 {
		released, err := t.client.Release(t.ctx, t.a, "second", token)
		Must(err)
		return released
	}
	Check("with an old token", release(t.second-1), int64(0))
	Check("first time", release(t.second), int64(1))
	Check("second time", release(t.second), int64(0))
	return ""
}

// restart holds a permit across a server restart.
func (t *runner) restart() string {
	key := t.semaphore("r", 1)
	token := Send(t.client, "SEM.ACQUIRE", key, "HOLDER", "before", "LEASE", 600_000).([]any)[1]
	fmt.Println("restart")
	said, err := bufio.NewReader(os.Stdin).ReadString('\n')
	Must(err)
	Check("the harness says", said, "restarted\n")
	var failures []string
	Until("a command works again", func() bool {
		_, err := t.client.Do(t.ctx, "SEM.INFO", key)
		if err != nil {
			failures = append(failures, Cause(err).Error())
		}
		return err == nil
	})
	Check("released", Send(t.client, "SEM.RELEASE", key, "before", "TOKEN", token), int64(1))
	if len(failures) > 0 {
		return failures[0] + " at first, then it reconnects"
	}
	return "the next command works: it reconnects"
}

func (t *runner) clean() string {
	for _, key := range t.used {
		Check(key+": in use", InfoField(t.client, key, "in_use"), int64(0))
		Check(key+": waiters", InfoField(t.client, key, "waiters"), int64(0))
	}
	t.client.Close()
	return ""
}
