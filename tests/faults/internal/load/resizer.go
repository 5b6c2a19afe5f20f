package load

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/tests/faults/internal/history"
)

const (
	resizeInterval = 100 * time.Millisecond

	// stallDuration is longer than the 3 seconds in which the Go client leaves a silent server. So newer changes
	// usually overtake a stalled one.
	stallDuration = 3500 * time.Millisecond
)

// Resizer raises the capacity of a semaphore by one at a time, through the Go client with its defaults.
//
// The client resends a change that gets no reply, and the first copy can arrive late. The faults of the cluster rarely
// cause that, because they must last for seconds, and begin between the client's read of the revision and its change. So
// the client reaches the nodes through two balancers, which take turns to stall its changes.
type Resizer struct {
	ID       int
	Addrs    []string // of the nodes
	Key      string
	Capacity int64 // at the start
	History  *history.Recorder
}

// Run resizes until ctx is done. It returns an error if it cannot start, or if a call fails for a reason other than a fault.
func (r *Resizer) Run(ctx context.Context) error {
	var balancers []*proxy.Proxy
	var config client.Config
	for range 2 {
		balancer, err := proxy.Start(r.Addrs...)
		if err != nil {
			return err
		}
		defer balancer.Close()
		balancers = append(balancers, balancer)
		config.Addrs = append(config.Addrs, balancer.Addr)
	}

	c, err := client.New(config)
	if err != nil {
		return fmt.Errorf("create the client: %w", err)
	}
	defer c.Close()

	var stalls sync.WaitGroup
	defer stalls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalls.Go(func() { stallInTurn(ctx, balancers) })

	for capacity := r.Capacity + 1; ctx.Err() == nil; capacity++ {
		if err := r.resize(ctx, c, capacity); err != nil {
			return err
		}
		<-time.After(resizeInterval)
	}
	return nil
}

// resize makes one call and records it.
func (r *Resizer) resize(ctx context.Context, c *client.Client, capacity int64) error {
	o := history.Op{Client: r.ID, Kind: history.Resize, Key: r.Key, Capacity: capacity}
	o.Call = r.History.Now()
	_, err := c.Resize(ctx, r.Key, capacity, client.Settings{})
	o.Return = r.History.Now()

	switch {
	case err == nil:
		o.Result = history.Result{Outcome: history.Done}
	case errors.Is(err, client.ErrUncertain), errors.Is(err, context.Canceled):
		o.Result = history.Result{Outcome: history.Unknown, Text: err.Error()}
	case errors.Is(err, client.ErrUnavailable):
		o.Result = history.Result{Outcome: history.Rejected, Text: err.Error()}
	default:
		return fmt.Errorf("resize %s to %d: %w", r.Key, capacity, err)
	}
	r.History.Add(o)
	return nil
}

// stallInTurn lets one balancer at a time hold back SEM.RESIZE, until ctx is done.
//
// When one balancer delivers its late copy, the next one begins to stall. That keeps the client from overwriting the
// effect of the copy before a Watcher has seen it.
func stallInTurn(ctx context.Context, balancers []*proxy.Proxy) {
	for i := 0; ctx.Err() == nil; i++ {
		balancer := balancers[i%len(balancers)]
		balancer.Hold("SEM.RESIZE")
		select {
		case <-time.After(stallDuration):
		case <-ctx.Done():
		}
		balancer.Restore()
	}
}
