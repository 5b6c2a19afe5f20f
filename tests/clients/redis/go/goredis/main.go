// Command goredis runs the scenario with go-redis.
package main

import (
	"context"
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/tests/clients/redis/go/scenario"
)

func main() {
	scenario.Library{
		Open:        open,
		Refused:     refused,
		Blocking:    blocking,
		Pipeline:    "Pipeline",
		Transaction: "TxPipeline",
		Errors:      "redis.Error, whose text begins with the code; redis.HasErrorPrefix",
	}.Run()
}

// client adapts go-redis to the scenario.
type client struct {
	*redis.Client
}

func open(o scenario.Options) (scenario.Client, error) {
	options := &redis.Options{Addr: o.Addr, Username: o.User, Password: o.Password, TLSConfig: o.TLS}
	if o.RESP2 {
		options.Protocol = 2
	}
	return client{redis.NewClient(options)}, nil
}

func refused(err error, prefix string) bool {
	var refusal redis.Error
	return errors.As(err, &refusal) && strings.HasPrefix(refusal.Error(), prefix)
}

func (c client) Do(ctx context.Context, words ...any) (any, error) {
	return c.Client.Do(ctx, words...).Result()
}

func (c client) Pipeline(ctx context.Context, commands [][]any) ([]any, error) {
	return batch(ctx, c.Client.Pipeline(), commands)
}

func (c client) Transaction(ctx context.Context, commands [][]any) ([]any, error) {
	return batch(ctx, c.TxPipeline(), commands)
}

func batch(ctx context.Context, b redis.Pipeliner, commands [][]any) ([]any, error) {
	for _, words := range commands {
		b.Do(ctx, words...)
	}
	done, err := b.Exec(ctx)
	var replies []any
	for _, c := range done {
		replies = append(replies, c.(*redis.Cmd).Val())
	}
	return replies, err
}

func (c client) Acquire(ctx context.Context, key, holder string) (*scenario.Grant, error) {
	grant, err := acquire(ctx, c.Client, key, holder)
	return (*scenario.Grant)(grant), err
}

func (c client) AcquireWaiting(ctx context.Context, key, holder string, wait int64) (*scenario.Grant, error) {
	grant, err := acquireWaiting(ctx, c.Options().Addr, key, holder, wait)
	return (*scenario.Grant)(grant), err
}

func (c client) Renew(ctx context.Context, key, holder string, token int64) (int64, error) {
	return renew(ctx, c.Client, key, holder, token)
}

func (c client) Release(ctx context.Context, key, holder string, token int64) (int64, error) {
	return release(ctx, c.Client, key, holder, token)
}

// Close closes all connections.
func (c client) Close() { _ = c.Client.Close() }
