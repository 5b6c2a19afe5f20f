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

	"github.com/semserver/semserver/internal/testutil"
)

// driver is a running driver process. It is safe for concurrent use.
type driver struct {
	name   string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stderr testutil.LogBuffer
	exited chan struct{}
	lastID atomic.Int64
	tasks  sync.Map // *task by ID
}

func startDriver(name string, env ...string) (*driver, error) {
	d := &driver{name: name, cmd: exec.Command(commands[name][0], commands[name][1:]...), exited: make(chan struct{})}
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
			t.(*task).handle(event, rest)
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

func (d *driver) newID() string { return fmt.Sprint(d.lastID.Add(1)) }

func (d *driver) send(verb, id string, options ...string) {
	fmt.Fprintln(d.stdin, strings.Join(append([]string{verb, id}, options...), " "))
}

// sdkClient is a client inside a driver.
type sdkClient struct {
	t      *testing.T
	driver *driver
	id     string
}

func (d *driver) newClient(t *testing.T, options ...string) *sdkClient {
	c := &sdkClient{t, d, d.newID()}
	d.send("client", c.id, options...)
	return c
}

// do sends a command that starts a task.
func (c *sdkClient) do(verb string, options ...string) *task {
	t := &task{
		T: c.t, driver: c.driver, id: c.driver.newID(),
		entered: make(chan struct{}), lost: make(chan struct{}), ended: make(chan struct{}), inspected: make(chan struct{}, 1),
	}
	c.driver.tasks.Store(t.id, t)
	t.Cleanup(func() {
		if t.Failed() && happened(t.ended) && t.result != "OK" && t.result != "Canceled" {
			t.Logf("%s %v ended with %s %s", verb, options, t.result, t.message)
		}
	})
	c.driver.send(verb, t.id, append([]string{"client=" + c.id}, options...)...)
	return t
}

// start starts a task that asks for a permit.
func (c *sdkClient) start(name string, options ...string) *task {
	return c.do("start", append([]string{"name=" + name}, options...)...)
}

// hold is like start, but waits for the permit.
func (c *sdkClient) hold(name string, options ...string) *task {
	c.t.Helper()
	return c.start(name, options...).wantPermit()
}

// task is a task inside a driver. Each channel guards the fields below it.
type task struct {
	*testing.T
	driver *driver
	id     string
	worked atomic.Int64 // Unix time in ms

	entered     chan struct{}
	holder      string // empty without a permit
	token, slot int64

	inspected chan struct{}
	state     state

	lost chan struct{}

	ended           chan struct{}
	result, message string
}

// state is the library's view of a permit.
type state struct {
	lost        bool
	remainingMS float64
	token       string
}

func (t *task) handle(event, rest string) {
	switch event {
	case "entered":
		fmt.Sscan(rest, &t.holder, &t.token, &t.slot)
		close(t.entered)
	case "worked":
		var at int64
		fmt.Sscan(rest, &at)
		t.worked.Store(at)
	case "state":
		fmt.Sscan(rest, &t.state.lost, &t.state.remainingMS, &t.state.token)
		t.inspected <- struct{}{}
	case "lost":
		close(t.lost)
	case "ended":
		t.result, t.message, _ = strings.Cut(rest, " ")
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
		t.Fatalf("got %s %s, want the event %q", t.result, t.message, name)
	default:
		t.Fatalf("no event %q (entered: %v, driver exited: %v)", name, happened(t.entered), happened(t.driver.exited))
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
		t.Fatalf("got %s %s, want %s", t.result, t.message, strings.Join(results, " or "))
	}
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
		t.Fatal("the body runs without a permit")
	}
	return t
}

func (t *task) wantFailOpen() {
	t.Helper()
	if t.granted() {
		t.Fatal("the body has a permit, want none")
	}
	t.finish()
}

func (t *task) inspect() state {
	t.Helper()
	t.send("inspect").await("state", t.inspected)
	return t.state
}

// wantLost checks every way in which a library reports a loss, and leaves the block.
func (t *task) wantLost() {
	t.Helper()
	t.await("lost", t.lost)
	if got, want := t.inspect(), (state{lost: true, token: "-"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	t.send("finish").want("PermitLost")
}
