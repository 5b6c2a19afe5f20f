package conn

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

const (
	// senders is the number of pipelines that can be in flight to one master.
	senders = 2

	// A pipeline ends at either limit, so that Redis answers it well within the timeout.
	maxPipelineCalls = 256
	maxPipelineBytes = 128 << 10
)

// master is the call queue and the health of one Redis master. In Sentinel mode it follows failovers.
type master struct {
	client *Client
	rdb    *redis.Client
	ctx    context.Context
	stop   context.CancelFunc // the senders exit once the queue is empty

	queue      []Call       // guarded by client.mu
	queued     *sync.Cond   // wakes a sender
	delivering atomic.Int32 // senders that are calling Done and will look at the queue next

	status      atomic.Pointer[status]
	recheck     chan struct{} // requests a health check
	checked     chan struct{} // closed after the first health check
	checkedOnce sync.Once
	outOfMemory bool // as of the last health check that passed; only health checks use it
}

// newMaster starts the senders of a master. It fails calls until it gets a healthy status.
func (c *Client) newMaster(rdb *redis.Client) *master {
	m := &master{
		client:  c,
		rdb:     rdb,
		queued:  sync.NewCond(&c.mu),
		recheck: make(chan struct{}, 1),
		checked: make(chan struct{}),
	}
	m.status.Store(&status{err: unavailable("connecting")})
	m.ctx, m.stop = context.WithCancel(c.ctx)

	// A Cond cannot wait for a context, so wake the senders when it is done.
	context.AfterFunc(m.ctx, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		m.queued.Broadcast()
	})
	for range senders {
		c.wg.Go(m.runSender)
	}
	return m
}

func (m *master) enqueueLocked(call Call) {
	m.queue = append(m.queue, call)
	// Waking a sender while another is about to take the queue would only split the batch.
	if len(m.queue) == 1 && m.delivering.Load() == 0 {
		m.queued.Signal()
	}
}

// take waits for calls and returns all of them, or none once the master is stopped. It reuses the
// previous batch as the new queue.
func (m *master) take(previous []Call) []Call {
	clear(previous)
	m.client.mu.Lock()
	defer m.client.mu.Unlock()
	for len(m.queue) == 0 && m.ctx.Err() == nil {
		m.queued.Wait()
	}
	batch := m.queue
	m.queue = previous[:0]
	return batch
}

func (m *master) runSender() {
	var batch []Call
	for {
		batch = m.take(batch)
		if len(batch) == 0 {
			return
		}
		for sent := 0; sent < len(batch); {
			if m.client.ctx.Err() != nil {
				return
			}
			sent += m.send(batch[sent:])
		}
	}
}

// send completes as many calls as fit into one pipeline and returns their number.
func (m *master) send(calls []Call) int {
	status := m.status.Load()
	if status.err != nil {
		for _, call := range calls {
			call.Done("", status.err)
		}
		return len(calls)
	}

	// This is not m.ctx, because a master that has lost its slots still completes its calls.
	ctx := m.client.ctx
	pipe := m.rdb.Pipeline()
	now := status.now()
	size := 0
	for _, call := range calls[:min(len(calls), maxPipelineCalls)] {
		args := call.Args(now)
		_ = pipe.Process(ctx, redis.NewStringCmd(ctx, args...)) // only appends
		size += payloadSize(args)
		if size >= maxPipelineBytes {
			break
		}
	}
	sent := pipe.Len()

	var inc increment
	if status.counter != nil {
		inc = status.counter.add(ctx, pipe, 1)
	}
	cmds, _ := pipe.Exec(ctx) // each command has its own error
	if status.counter != nil {
		m.client.checkIncrement(inc)
	}

	m.delivering.Add(1)
	defer m.delivering.Add(-1)
	for i, cmd := range cmds[:sent] {
		reply, err := cmd.(*redis.StringCmd).Result()
		if err != nil {
			notify(m.recheck)
			notify(m.client.refresh)
		}
		calls[i].Done(reply, Classify(err))
	}
	return sent
}

func payloadSize(args []any) int {
	size := 0
	for _, arg := range args {
		if payload, ok := arg.([]byte); ok {
			size += len(payload)
		}
	}
	return size
}
