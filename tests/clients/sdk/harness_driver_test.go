//go:build sdk

package sdk

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// driver is a running driver process. It is safe for concurrent use.
type driver struct {
	library
	name   string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stderr testutil.LogBuffer
	exited chan struct{}
	lastID atomic.Int64
	tasks  sync.Map // *task by ID
}

func startDriver(name string, command []string, env ...string) (*driver, error) {
	d := &driver{
		library: libraries[name],
		name:    name,
		cmd:     exec.Command(command[0], command[1:]...),
		exited:  make(chan struct{}),
	}
	d.cmd.Env = append(os.Environ(), env...)
	d.cmd.Stderr = &d.stderr
	stdout, err := d.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if d.stdin, err = d.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if err := d.cmd.Start(); err != nil {
		return nil, err
	}
	go d.read(stdout)
	return d, nil
}

// read passes events to their tasks until the process exits.
func (d *driver) read(stdout io.Reader) {
	defer close(d.exited)
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		event, rest, _ := strings.Cut(lines.Text(), " ")
		id, rest, _ := strings.Cut(rest, " ")
		if t, ok := d.tasks.Load(id); ok {
			t.(*task).record(event, rest)
		} else {
			fmt.Fprintln(&d.stderr, "unexpected output:", lines.Text())
		}
	}
	d.cmd.Wait()
}

func (d *driver) kill() {
	d.cmd.Process.Kill()
	<-d.exited
}

// logTail returns the end of the driver's standard error. Thousands of failing tasks can make the whole very long.
func (d *driver) logTail() string {
	log := d.stderr.String()
	return log[max(0, len(log)-8000):]
}

func (d *driver) send(verb, id string, options ...string) {
	fmt.Fprintln(d.stdin, strings.Join(append([]string{verb, id}, options...), " "))
}

// do sends a command that starts a task.
func (d *driver) do(t *testing.T, verb string, options ...string) *task {
	task := &task{
		T:           t,
		driver:      d,
		id:          fmt.Sprint(d.lastID.Add(1)),
		command:     verb + " " + strings.Join(options, " "),
		entered:     make(chan struct{}),
		inspected:   make(chan struct{}, 1),
		detached:    make(chan struct{}, 1),
		lost:        make(chan struct{}),
		interrupted: make(chan struct{}),
		ended:       make(chan struct{}),
	}
	d.tasks.Store(task.id, task)
	d.send(verb, task.id, options...)
	return task
}

// sdkClient is a client inside a driver.
type sdkClient struct {
	t      *testing.T
	driver *driver
	id     string
}

// newClient creates a client with exactly these options.
func (d *driver) newClient(t *testing.T, options ...string) *sdkClient {
	t.Helper()
	created := d.do(t, "client", options...)
	created.want("OK")
	return &sdkClient{t: t, driver: d, id: created.id}
}

// do starts a task that uses the client.
func (c *sdkClient) do(verb string, options ...string) *task {
	return c.driver.do(c.t, verb, append([]string{"client=" + c.id}, options...)...)
}

// call makes an administrative call that must succeed, and returns the fields of its result.
func (c *sdkClient) call(verb, name string, options ...string) map[string]string {
	c.t.Helper()
	t := c.do(verb, append([]string{"name=" + name}, options...)...)
	t.want("OK")
	return parseFields(t.message)
}

// parseFields parses "key=value ...".
func parseFields(text string) map[string]string {
	fields := map[string]string{}
	for field := range strings.FieldsSeq(text) {
		key, value, _ := strings.Cut(field, "=")
		fields[key] = value
	}
	return fields
}

// start starts a task that asks for a permit.
func (c *sdkClient) start(name string, options ...string) *task {
	return c.do("start", append([]string{"name=" + name}, options...)...)
}

// resume starts a task that takes over a detached permit.
func (c *sdkClient) resume(handle string) *task { return c.do("start", "handle="+handle) }

// startMany starts n tasks without waiting for any of them. The label of each names its index.
func (c *sdkClient) startMany(n int, name string, options ...string) []*task {
	tasks := make([]*task, n)
	for i := range tasks {
		tasks[i] = c.start(name, append([]string{"async=1", "label=" + label(i)}, options...)...)
	}
	return tasks
}

// label returns the label that startMany gives to a task.
func label(index int) string { return fmt.Sprint("task-", index) }

// hold is like start, but waits for the permit.
func (c *sdkClient) hold(name string, options ...string) *task {
	c.t.Helper()
	return c.start(name, options...).wantPermit()
}

// task is a task inside a driver. Each channel guards the fields below it.
type task struct {
	*testing.T
	driver  *driver
	id      string
	command string       // for failure messages
	worked  atomic.Int64 // Unix time in ms

	entered     chan struct{}
	enteredAt   time.Time
	holder      string // empty without a permit
	token, slot int64
	slots       string

	inspected chan struct{}
	state     state

	detached chan struct{}
	handle   string

	lost        chan struct{}
	interrupted chan struct{}

	ended           chan struct{}
	result, message string
	waitReason      string        // of NoPermit
	retryAfter      time.Duration // 0 unless NoPermit came with a time
}

// state is the library's view of a permit.
type state struct {
	lost        bool
	remainingMS float64
	token       string
}

func (t *task) record(event, rest string) {
	switch event {
	case "entered":
		fmt.Sscan(rest, &t.holder, &t.token, &t.slot, &t.slots)
		t.enteredAt = time.Now()
		close(t.entered)
	case "worked":
		var at int64
		fmt.Sscan(rest, &at)
		t.worked.Store(at)
	case "state":
		fmt.Sscan(rest, &t.state.lost, &t.state.remainingMS, &t.state.token)
		t.inspected <- struct{}{}
	case "detached":
		t.handle = rest
		t.detached <- struct{}{}
	case "lost":
		close(t.lost)
	case "interrupted":
		close(t.interrupted)
	case "ended":
		t.result, t.message, _ = strings.Cut(rest, " ")
		if refusal, found := strings.CutPrefix(t.result, "NoPermit:"); found {
			reason, ms, _ := strings.Cut(refusal, ":")
			t.result = "NoPermit"
			t.waitReason = reason
			t.retryAfter, _ = time.ParseDuration(ms + "ms")
		}
		close(t.ended)
	}
}

func happened(event <-chan struct{}) bool {
	select {
	case <-event:
		return true
	default:
		return false
	}
}

// await fails the test unless the event happens before the task ends.
func (t *task) await(name string, event <-chan struct{}) {
	t.Helper()
	select {
	case <-event:
		return
	case <-t.ended:
	case <-t.driver.exited:
	case <-time.After(testutil.Timeout):
	}
	switch {
	case happened(event):
	case happened(t.ended):
		t.Fatalf("%s: got %s %s, want the event %q", t.command, t.result, t.message, name)
	default:
		t.Fatalf("%s: no event %q (entered: %v, driver exited: %v)", t.command, name, happened(t.entered), happened(t.driver.exited))
	}
}

func (t *task) send(verb string) *task {
	t.driver.send(verb, t.id)
	return t
}

// want waits for the task to end with one of the results.
func (t *task) want(results ...string) {
	t.Helper()
	t.await("ended", t.ended)
	if !slices.Contains(results, t.result) {
		t.Fatalf("%s: got %s %s, want %s", t.command, t.result, t.message, strings.Join(results, " or "))
	}
}

// wantRejected waits for the task to end with an error, and fails at once if its body runs.
func (t *task) wantRejected() *task {
	t.Helper()
	select {
	case <-t.entered:
		t.Fatalf("%s: the body runs (holder %q), want an error", t.command, t.holder)
	case <-t.ended:
	case <-time.After(testutil.Timeout):
		t.Fatalf("%s: the task still waits, want an error", t.command)
	}
	return t
}

// settle states the real cost of the work.
func (t *task) settle(cost int64) *task {
	t.driver.send("settle", t.id, fmt.Sprint("cost=", cost))
	return t
}

// detach returns the handle of the task's permit, or "-". The task stays in its block.
func (t *task) detach() string {
	t.Helper()
	t.send("detach").await("detached", t.detached)
	return t.handle
}

// finish leaves the block, which must succeed.
func (t *task) finish() {
	t.Helper()
	t.send("finish").want("OK")
}

// granted waits for the body to run, and reports whether it has a permit.
func (t *task) granted() bool {
	t.Helper()
	t.await("entered", t.entered)
	return t.holder != ""
}

func (t *task) wantPermit() *task {
	t.Helper()
	if !t.granted() {
		t.Fatalf("%s: the body runs without a permit", t.command)
	}
	return t
}

func (t *task) wantFailOpen() *task {
	t.Helper()
	if t.granted() {
		t.Fatalf("%s: the body has a permit, want none", t.command)
	}
	return t
}

func (t *task) inspect() state {
	t.Helper()
	t.send("inspect").await("state", t.inspected)
	return t.state
}

// wantReportedLost checks every way in which a permit reports that it is lost.
func (t *task) wantReportedLost() {
	t.Helper()
	t.await("lost", t.lost)
	if got, want := t.inspect(), (state{lost: true, token: "-"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// wantLost checks that the permit is lost and that this ends the work. It leaves the block.
func (t *task) wantLost() {
	t.Helper()
	t.wantReportedLost()
	if t.driver.cancelsWork {
		t.await("interrupted", t.interrupted)
	}
	t.send("finish").want("PermitLost")
}
