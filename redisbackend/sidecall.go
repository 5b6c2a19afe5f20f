package redisbackend

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
)

// maxSideCalls is how many semaphores a recheck or a restore works on at once.
const maxSideCalls = 8

// A sideCall is a call of a recheck or a restore. These bypass the key worker, and need no number, because they are
// idempotent. It implements conn.Call.
type sideCall struct {
	script.Call
	env     *env
	name    string
	command func(*script.Call) []any

	isRemembered bool // its journal goes into the memory

	watermark *conn.Watermark
	reply     *script.Reply
	err       error
	done      chan struct{} // closed when reply or err is set
}

func newSideCall(env *env, name string, ops []*script.Op, command func(*script.Call) []any) *sideCall {
	return &sideCall{Call: script.Call{Ops: ops}, env: env, name: name, command: command, done: make(chan struct{})}
}

func (c *sideCall) Key() string { return c.env.layout.Permits(c.name) }

func (c *sideCall) Args(now int64, watermark *conn.Watermark) []any {
	c.watermark = watermark
	c.Deadline = c.env.callDeadline(now)
	c.env.guard(c.name, &c.Call, watermark)
	return c.command(&c.Call)
}

func (c *sideCall) Done(texts []string, err error) {
	defer close(c.done)
	if err != nil {
		c.err = err
		return
	}
	c.reply, c.err = c.env.parseReply(c.name, &c.Call, c.watermark, texts)

	// No loss is reported during Done, so the next one covers this journal.
	if c.err == nil && c.isRemembered {
		c.env.memory.note(c.name, &c.reply.Journal)
	}
}

// wait returns the outcome of a call that has been sent.
func (c *sideCall) wait(ctx context.Context) (*script.Reply, error) {
	select {
	case <-c.done:
		return c.reply, c.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// forEach calls visit for all names, a few at a time, and returns the first error.
func forEach(names []string, visit func(name string) error) error {
	var group errgroup.Group
	group.SetLimit(maxSideCalls)
	for _, name := range names {
		group.Go(func() error { return visit(name) })
	}
	return group.Wait()
}
