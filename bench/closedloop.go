package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/semserver/semserver/internal/resp"
)

// closedLoop is a load in which each client has a connection, and sends its next acquires when it is done with the
// previous ones. Every acquire has a new holder, and must be granted.
type closedLoop struct {
	clients int
	depth   int           // the acquires that a client sends at once
	hold    time.Duration // between a grant and its release
	keep    bool          // never release
}

// runFor runs the load for leadIn and then for duration. It returns the grants per second of the second part, and the
// longest wait that ended after the first.
func (l closedLoop) runFor(ctx context.Context, s server, sem rawSemaphore, leadIn, duration time.Duration) (float64, time.Duration, error) {
	from := time.Now().Add(leadIn)
	until := from.Add(duration)

	var counted atomic.Int64
	longestWait, err := l.run(ctx, s, sem, from, func() int {
		now := time.Now()
		if now.After(until) {
			return 0
		}
		if now.After(from) {
			counted.Add(int64(l.depth))
		}
		return l.depth
	})
	return float64(counted.Load()) / duration.Seconds(), longestWait, err
}

// runCount sends a number of acquires, and returns the grants per second.
func (l closedLoop) runCount(ctx context.Context, s server, sem rawSemaphore, acquires int) (float64, error) {
	began := time.Now()

	var claimed atomic.Int64
	_, err := l.run(ctx, s, sem, began, func() int {
		earlier := int(claimed.Add(int64(l.depth))) - l.depth
		left := max(acquires-earlier, 0)
		return min(l.depth, left)
	})
	return float64(acquires) / time.Since(began).Seconds(), err
}

// run returns when all clients have stopped. Each calls nextBatch for the number of acquires to send, and stops at 0.
// The result is the longest wait for a grant that came after from.
func (l closedLoop) run(ctx context.Context, s server, sem rawSemaphore, from time.Time, nextBatch func() int) (time.Duration, error) {
	clients, ctx := errgroup.WithContext(ctx)
	var lastHolder atomic.Int64
	longestWaits := make([]time.Duration, l.clients)
	for i := range l.clients {
		clients.Go(func() error {
			conn, err := dialRaw(s.address())
			if err != nil {
				return err
			}
			context.AfterFunc(ctx, conn.Abort) // Wait ends ctx too

			c := loopClient{closedLoop: l, sem: sem, conn: conn, from: from}
			for size := nextBatch(); size > 0; size = nextBatch() {
				c.holders = c.holders[:0]
				for range size {
					c.holders = append(c.holders, holderPrefix+strconv.FormatInt(lastHolder.Add(1), 10))
				}
				if err := c.runBatch(); err != nil {
					return err
				}
			}
			longestWaits[i] = c.longestWait
			return nil
		})
	}
	err := clients.Wait()
	return slices.Max(longestWaits), err
}

// holderPrefix makes the holder IDs about as long as those of the libraries.
const holderPrefix = "client-of-closed-loop-"

// loopClient is one client of a closed loop. It reuses its buffers, to take little processor time from the server.
type loopClient struct {
	closedLoop
	sem  rawSemaphore
	conn *resp.Conn

	from        time.Time     // the end of the lead-in
	longestWait time.Duration // for a grant that came after from

	holders []string // of the current batch
	buf     []byte
}

func (c *loopClient) runBatch() error {
	asked := time.Now()
	if err := c.sendForEach(c.sem.acquire); err != nil {
		return fmt.Errorf("acquire: %w", err)
	}
	if c.sem.confirm != nil {
		if err := c.sendForEach(c.sem.confirm); err != nil {
			return fmt.Errorf("confirm a grant: %w", err)
		}
	}
	granted := time.Now()
	if granted.After(c.from) {
		c.longestWait = max(c.longestWait, granted.Sub(asked))
	}
	if c.keep {
		return nil
	}

	time.Sleep(c.hold)
	if err := c.sendForEach(c.sem.release); err != nil {
		return fmt.Errorf("release: %w", err)
	}
	return nil
}

// sendForEach sends a command for each holder in one write, and checks the replies.
func (c *loopClient) sendForEach(encode encoder) error {
	c.buf = c.buf[:0]
	for _, holder := range c.holders {
		c.buf = encode(c.buf, holder)
	}
	if _, err := c.conn.Write(c.buf); err != nil {
		return err
	}

	for range c.holders {
		if err := receiveSuccess(c.conn); err != nil {
			return err
		}
	}
	return nil
}
