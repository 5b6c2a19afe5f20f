package conn

import (
	"errors"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

// keepaliveInterval is how long the subscription may be silent before its connection is tested.
const keepaliveInterval = 2 * time.Second

// subscribe keeps the subscription to Options.Channel alive until the Client is closed.
func (c *Client) subscribe() {
	warned := false
	for {
		delay := retryDelay
		if err := c.receive(); isReply(err, "NOPERM") {
			if !warned {
				c.opts.Logger.Warn("cannot subscribe; changes made through other servers are noticed later", "channel", c.opts.Channel, "error", err)
			}
			warned, delay = true, 10*time.Second
		}
		if !sleep(c.ctx, delay, nil) {
			return
		}
	}
}

// receive delivers messages until the connection fails. It avoids PubSub.Channel, which hides errors
// and does not notice a hanging server.
func (c *Client) receive() error {
	sub := c.rdb.Subscribe(c.ctx)
	defer sub.Close() //nolint:errcheck // the connection has already failed
	for {
		// SUBSCRIBE is idempotent, so it doubles as the keepalive.
		if err := sub.Subscribe(c.ctx, c.opts.Channel); err != nil {
			return err
		}
		event, err := sub.ReceiveTimeout(c.ctx, c.opts.Timeout)
		if err != nil {
			return err
		}
		for ; err == nil; event, err = sub.ReceiveTimeout(c.ctx, keepaliveInterval) {
			if message, ok := event.(*redis.Message); ok {
				c.opts.OnMessage(message.Payload)
			}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
}
