package main

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/tests/clients/redis/go/scenario"
)

const (
	wait   = 120_000         // milliseconds; longer than any client timeout
	longer = 6 * time.Second // than the default ReadTimeout
	short  = 500 * time.Millisecond
)

// blocking queues one client with the default timeout and one without a timeout.
func blocking(owner scenario.Client, one, other string) string {
	ctx := context.Background()
	for _, key := range []string{one, other} {
		scenario.Send(owner, "SEM.CREATE", key, 1)
		scenario.Send(owner, "SEM.ACQUIRE", key, "HOLDER", "owner", "PERSIST")
	}
	impatient := scenario.Background(func() (*scenario.Grant, error) {
		_, err := owner.Do(ctx, "SEM.ACQUIRE", one, "HOLDER", "impatient", "WAIT", wait)
		return &scenario.Grant{}, err
	})
	isFirst := func() bool { return scenario.Send(owner, "SEM.POSITION", one, "impatient") == int64(1) }
	scenario.Until("the first client is queued", isFirst)
	patient := scenario.Background(func() (*scenario.Grant, error) { return owner.AcquireWaiting(ctx, one, "patient", wait) })
	scenario.Until("the default timeout has passed", func() bool { return scenario.Waited(owner, one, "patient") > longer })
	scenario.Until("the retry keeps its place", isFirst)
	scenario.Check("released", scenario.Send(owner, "SEM.RELEASE", one, "owner"), int64(1))
	scenario.Await(impatient)
	scenario.Check("released", scenario.Send(owner, "SEM.RELEASE", one, "impatient"), int64(1))
	scenario.Await(patient)
	scenario.Check("released", scenario.Send(owner, "SEM.RELEASE", one, "patient"), int64(1))
	return fmt.Sprintf("after ReadTimeout (5 s) it reconnects, keeps its place and restarts "+
		"the WAIT, 3 times by default; with %v and MaxRetries 1: %v; ReadTimeout -1 waits", short, givesUp(owner, other))
}

// givesUp checks that a timeout leaves nothing behind, and returns the client's error.
func givesUp(owner scenario.Client, key string) error {
	addr := scenario.Variable("SEMSERVER_ADDR")
	scenario.Send(owner, "SEM.ACQUIRE", key, "HOLDER", "owner", "PERSIST")
	impatient := redis.NewClient(&redis.Options{Addr: addr, ReadTimeout: short, MaxRetries: 1})
	defer impatient.Close()
	err := impatient.Do(context.Background(), "SEM.ACQUIRE", key, "HOLDER", "impatient", "WAIT", wait).Err()
	scenario.Check("an error", err != nil, true)

	ctx, cancel := context.WithTimeout(context.Background(), short)
	defer cancel()
	_, ended := owner.AcquireWaiting(ctx, key, "ended", wait)
	scenario.Check("an error", ended != nil, true)

	scenario.Until("both have left the queue", func() bool { return scenario.InfoField(owner, key, "waiters") == 0 })
	scenario.Check("released", scenario.Send(owner, "SEM.RELEASE", key, "owner"), int64(1))
	scenario.Check("in use", scenario.InfoField(owner, key, "in_use"), int64(0))
	return scenario.Cause(err)
}
