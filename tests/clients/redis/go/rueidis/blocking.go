package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/rueidis"

	"github.com/semserver/semserver/tests/clients/redis/go/scenario"
)

const (
	wait   = 120_000 // milliseconds; longer than any client timeout
	longer = short + time.Second
	short  = 3 * time.Second // slow machines must be able to connect
)

// blocking tests a long wait with and without Blocking, using a shortened timeout.
func blocking(owner scenario.Client, one, other string) string {
	for _, key := range []string{one, other} {
		scenario.Send(owner, "SEM.CREATE", key, 1)
		scenario.Send(owner, "SEM.ACQUIRE", key, "HOLDER", "owner", "PERSIST")
	}
	c, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: []string{scenario.Variable("SEMSERVER_ADDR")}, ConnWriteTimeout: short,
	})
	scenario.Must(err)
	defer c.Close()
	patient := scenario.Background(func() (*scenario.Grant, error) {
		return client{c}.AcquireWaiting(context.Background(), other, "patient", wait)
	})

	begin := time.Now()
	_, impatient := client{c}.Do(context.Background(), "SEM.ACQUIRE", one, "HOLDER", "impatient", "WAIT", wait)
	seconds := time.Since(begin).Seconds()
	scenario.Check("an error", impatient != nil, true)
	expireContext(c, one)
	cancelContext(c, one)
	scenario.Until("all have left the queue", func() bool { return scenario.InfoField(owner, one, "waiters") == 0 })

	scenario.Until("the patient one waits longer", func() bool { return scenario.Waited(owner, other, "patient") > longer })
	scenario.Check("released", scenario.Send(owner, "SEM.RELEASE", other, "owner"), int64(1))
	scenario.Await(patient)
	scenario.Check("released", scenario.Send(owner, "SEM.RELEASE", other, "patient"), int64(1))
	scenario.Check("released", scenario.Send(owner, "SEM.RELEASE", one, "owner"), int64(1))
	scenario.Check("in use", scenario.InfoField(owner, one, "in_use"), int64(0))
	return fmt.Sprintf("with Blocking none; without it ConnWriteTimeout, 10 s by default, here %v: %v after %.0f s, and the waiter "+
		"leaves the queue with the connection", short, scenario.Cause(impatient), seconds)
}

// expireContext runs a blocking wait until its context expires.
func expireContext(c rueidis.Client, key string) {
	ctx, cancel := context.WithTimeout(context.Background(), short)
	defer cancel()
	_, err := acquireWaiting(ctx, c, key, "ended", wait)
	scenario.Check("the caller's error", errors.Is(err, context.DeadlineExceeded), true)
}

// cancelContext runs a blocking wait until its context is canceled, long before its deadline.
func cancelContext(c rueidis.Client, key string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	time.AfterFunc(200*time.Millisecond, cancel)
	_, err := acquireWaiting(ctx, c, key, "canceled", wait)
	scenario.Check("an error", err != nil, true)
}
