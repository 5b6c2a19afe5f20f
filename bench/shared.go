package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

const (
	loadShared    = "16 threads on one connection"
	sharedThreads = 16
)

// shared measures threads that share a connection, as they do in Lettuce, ioredis or StackExchange.Redis.
func shared(ctx context.Context, b *bench) error {
	systems := []string{oneNode, recipeFsync, redisModeFsync, threeNodes, recipeInMemory, redisModeInMemory}
	return b.inTurns(ctx, systems, func(system string) error { return b.sharedTurn(ctx, system, b.start(system)) })
}

func (b *bench) sharedTurn(ctx context.Context, system string, s server) error {
	holders, err := createHolders(s, sharedThreads)
	if err != nil {
		return err
	}
	conn, err := dialRaw(s.address())
	if err != nil {
		return err
	}
	defer conn.Close()

	c := &sharedConn{conn: conn, waiting: make(chan chan error, len(holders))}
	var reader sync.WaitGroup
	reader.Go(c.dispatch)
	defer reader.Wait()
	defer close(c.waiting)

	var requests atomic.Int64
	var stopping atomic.Bool
	var threads sync.WaitGroup
	errs := make([]error, len(holders))
	for i, h := range holders {
		threads.Go(func() {
			reply := make(chan error, 1)
			for n := 0; errs[i] == nil && !stopping.Load(); n++ {
				errs[i] = c.call(h.command(n), reply)
				requests.Add(1)
			}
		})
	}

	time.Sleep(b.leadIn())
	before := requests.Load()
	began := time.Now()
	interrupted := sleep(ctx, b.duration)
	b.record(loadShared, system, unitGrants, float64(requests.Load()-before)/2/time.Since(began).Seconds())

	stopping.Store(true)
	threads.Wait()
	return errors.Join(append(errs, interrupted)...)
}

// sharedConn lets goroutines share a connection. Each writes its own request, and one reader hands out the replies.
type sharedConn struct {
	conn *resp.Conn

	// mu keeps waiting in the order of the requests on the connection.
	mu      sync.Mutex
	waiting chan chan error
}

// call sends a command, and waits for its outcome on the caller's channel.
func (c *sharedConn) call(command []byte, reply chan error) error {
	c.mu.Lock()
	c.waiting <- reply
	_, err := c.conn.Write(command)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	return <-reply
}

// dispatch runs until waiting is closed.
func (c *sharedConn) dispatch() {
	for reply := range c.waiting {
		reply <- receiveSuccess(c.conn)
	}
}
