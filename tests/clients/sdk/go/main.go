// Command go calls the Go client on command. ../doc.go describes the protocol.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/client"
)

// driver holds the clients and tasks by ID. Only the main goroutine uses the maps.
type driver struct {
	clients map[string]*client.Client
	tasks   map[string]*task
}

// task is a call of Client.Do.
type task struct {
	id       string
	ctx      context.Context
	cancel   context.CancelFunc
	finished chan struct{}
	finish   func()
	permit   atomic.Pointer[client.Permit]
}

func main() {
	d := &driver{clients: map[string]*client.Client{}, tasks: map[string]*task{}}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		d.handle(words[0], words[1], parseArguments(words[2:]))
	}
}

func (d *driver) handle(verb, id string, args arguments) {
	c := d.clients[args["client"]]
	switch verb {
	case "client":
		created, err := newClient(args)
		d.clients[id] = created
		reportEnd(id, "", err)
	case "start":
		t := newTask(id)
		d.tasks[id] = t
		options := args.options()
		if args.has("inside") {
			options = append(options, client.Inside(d.tasks[args["inside"]].permit.Load()))
		}
		go t.run(c, args, options)
	case "settle":
		d.tasks[id].permit.Load().Settle(args.int("cost"))
	case "detach":
		handle, _ := d.tasks[id].permit.Load().Detach()
		report("detached", id, cmp.Or(handle, "-"))
	case "finish":
		d.tasks[id].finish()
	case "cancel":
		d.tasks[id].cancel()
	case "inspect":
		d.tasks[id].inspect()
	default:
		go func() {
			message, err := administer(c, verb, args)
			reportEnd(id, message, err)
		}()
	}
}

func newClient(args arguments) (*client.Client, error) {
	config := client.Config{
		Username:     args["user"],
		Password:     args["password"],
		PasswordFile: args["passwordfile"],
		CAFile:       args["ca"],
		RetryTimeout: args.duration("retry"),
	}
	if args.has("addrs") {
		config.Addrs = strings.Split(args["addrs"], ",")
	}
	return client.New(config)
}

func newTask(id string) *task {
	t := &task{id: id, finished: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.finish = sync.OnceFunc(func() { close(t.finished) })
	return t
}

func (t *task) run(c *client.Client, args arguments, options []client.Option) {
	body := func(ctx context.Context, p *client.Permit) error {
		t.permit.Store(p)
		t.reportEntry(p)
		if args.has("work") {
			return t.workUntilLost(p)
		}
		return t.awaitFinish(ctx, p)
	}

	if args.has("handle") {
		reportEnd(t.id, "", t.resume(c, args["handle"], body))
		return
	}
	reportEnd(t.id, "", c.Do(t.ctx, args["name"], body, options...))
}

func (t *task) resume(c *client.Client, handle string, body func(context.Context, *client.Permit) error) error {
	p, err := c.Resume(t.ctx, handle)
	if err != nil {
		return err
	}
	err = body(p.Context(), p)
	return errors.Join(err, p.Release())
}

func (t *task) reportEntry(p *client.Permit) {
	if !p.Held() {
		report("entered", t.id)
		return
	}
	var ranges []string
	for _, s := range p.Slots() {
		ranges = append(ranges, fmt.Sprintf("%d-%d", s.First, s.Last))
	}
	if len(ranges) == 0 {
		ranges = []string{"-"}
	}
	report("entered", t.id, p.Holder(), p.Token(), p.Slot(), strings.Join(ranges, ","))
}

func (t *task) workUntilLost(p *client.Permit) error {
	for {
		now := time.Now()
		if err := p.Err(); err != nil {
			return err
		}
		report("worked", t.id, now.UnixMilli())
		time.Sleep(5 * time.Millisecond)
	}
}

func (t *task) awaitFinish(ctx context.Context, p *client.Permit) error {
	lost := p.Lost()
	done := ctx.Done()
	var canceled <-chan struct{} // until a loss, a cancellation must reach the work through ctx
	for {
		select {
		case <-lost:
			report("lost", t.id)
			lost = nil
		case <-done:
			switch cause := context.Cause(ctx); {
			case errors.As(cause, new(*client.LostError)):
				report("interrupted", t.id)
			case !errors.Is(cause, client.ErrReleased): // after "detach", the body goes on
				return ctx.Err()
			}
			done = nil
			canceled = t.ctx.Done()
		case <-canceled:
			return t.ctx.Err()
		case <-t.finished:
			return nil
		}
	}
}

func (t *task) inspect() {
	p := t.permit.Load()
	lost := errors.As(p.Err(), new(*client.LostError))
	token := fmt.Sprint(p.Token())
	if lost {
		token = "-"
	}
	report("state", t.id, lost, p.Remaining().Milliseconds(), token)
}

// report writes an event with a single write, so that concurrent events do not mix.
func report(words ...any) {
	if _, err := fmt.Fprintln(os.Stdout, words...); err != nil {
		log.Fatal(err)
	}
}

func reportEnd(id, message string, err error) {
	if err != nil {
		message = strings.ReplaceAll(err.Error(), "\n", " ")
	}
	report("ended", id, strings.TrimSpace(resultOf(err)+" "+message))
}

func resultOf(err error) string {
	var noPermit *client.NoPermitError
	var reply *client.Error
	switch {
	case err == nil:
		return "OK"
	case errors.Is(err, context.Canceled):
		return "Canceled"
	case errors.Is(err, client.ErrInvalid):
		return "Invalid"
	case errors.Is(err, client.ErrQueueFull):
		return "QueueFull"
	case errors.As(err, &noPermit):
		return fmt.Sprintf("NoPermit:%s:%d", noPermit.WaitReason, noPermit.RetryAfter.Milliseconds())
	case errors.As(err, new(*client.LostError)):
		return "PermitLost"
	case errors.Is(err, client.ErrUnavailable):
		return "Unavailable"
	case errors.Is(err, client.ErrOutOfMemory):
		return "OutOfMemory"
	case errors.As(err, &reply):
		return "ServerError:" + string(reply.Code)
	}
	return fmt.Sprintf("%T", err)
}
