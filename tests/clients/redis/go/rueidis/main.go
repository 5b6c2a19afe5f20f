// Command rueidis runs the scenario with rueidis.
package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/redis/rueidis"

	"github.com/semserver/semserver/tests/clients/redis/go/scenario"
)

func main() {
	scenario.Library{
		Open:        open,
		Refused:     refused,
		Blocking:    blocking,
		Pipeline:    "DoMulti; what goroutines send at the same time is a pipeline, too",
		Transaction: "DoMulti on a Dedicated client, with MULTI and EXEC",
		Errors:      "rueidis.IsRedisErr, whose text begins with the code, except that ERR is stripped",
	}.Run()
}

// client adapts rueidis to the scenario.
type client struct {
	rueidis.Client
}

func open(o scenario.Options) (scenario.Client, error) {
	c, err := rueidis.NewClient(rueidis.ClientOption{
		InitAddress: []string{o.Addr}, Username: o.User, Password: o.Password, TLSConfig: o.TLS,
		AlwaysRESP2: o.RESP2, DisableCache: o.RESP2, // client-side caching requires RESP3
	})
	return client{c}, err
}

// refused matches an error reply. rueidis strips the ERR prefix.
func refused(err error, prefix string) bool {
	refusal, ok := rueidis.IsRedisErr(err)
	return ok && strings.HasPrefix(refusal.Error(), strings.TrimPrefix(prefix, "ERR "))
}

// command builds an arbitrary command.
func command(b rueidis.Builder, words []any) rueidis.Completed {
	text := make([]string, len(words))
	for i, w := range words {
		text[i] = fmt.Sprint(w)
	}
	return b.Arbitrary(text[0]).Args(text[1:]...).Build()
}

func (c client) Do(ctx context.Context, words ...any) (any, error) {
	return reply(c.Client.Do(ctx, command(c.B(), words)))
}

// reply decodes a result, with nil for null.
func reply(r rueidis.RedisResult) (any, error) {
	if rueidis.IsRedisNil(r.Error()) {
		return nil, nil
	}
	return r.ToAny()
}

func (c client) Pipeline(ctx context.Context, commands [][]any) ([]any, error) {
	var all []rueidis.Completed
	for _, words := range commands {
		all = append(all, command(c.B(), words))
	}
	var replies []any
	for _, r := range c.DoMulti(ctx, all...) {
		one, err := reply(r)
		if err != nil {
			return nil, err
		}
		replies = append(replies, one)
	}
	return replies, nil
}

func (c client) Transaction(ctx context.Context, commands [][]any) (replies []any, err error) {
	err = c.Dedicated(func(d rueidis.DedicatedClient) error {
		all := []rueidis.Completed{d.B().Multi().Build()}
		for _, words := range commands {
			all = append(all, command(d.B(), words))
		}
		done := d.DoMulti(ctx, append(all, d.B().Exec().Build())...)
		messages, err := done[len(done)-1].ToArray()
		for _, m := range messages {
			one, bad := m.ToAny()
			if bad != nil {
				return bad
			}
			replies = append(replies, one)
		}
		return err
	})
	return replies, err
}

func (c client) Acquire(ctx context.Context, key, holder string) (*scenario.Grant, error) {
	grant, err := acquire(ctx, c.Client, key, holder)
	return (*scenario.Grant)(grant), err
}

func (c client) AcquireWaiting(ctx context.Context, key, holder string, wait int64) (*scenario.Grant, error) {
	grant, err := acquireWaiting(ctx, c.Client, key, holder, wait)
	return (*scenario.Grant)(grant), err
}

func (c client) Renew(ctx context.Context, key, holder string, token int64) (int64, error) {
	return renew(ctx, c.Client, key, holder, fmt.Sprint(token))
}

func (c client) Release(ctx context.Context, key, holder string, token int64) (int64, error) {
	return release(ctx, c.Client, key, holder, fmt.Sprint(token))
}
