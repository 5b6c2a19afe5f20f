package conn

import (
	"errors"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// keepaliveInterval is how long the subscription may be silent before its connection is tested.
	keepaliveInterval = 2 * time.Second
	// forbiddenDelay is the pause after Redis has refused SUBSCRIBE.
	forbiddenDelay = 10 * time.Second
)

// subscribe keeps the subscription to Options.Channel alive until the Client is closed.
func (c *Client) subscribe() {
	warned := false
	for {
		err := c.receive()

		delay := retryDelay
		if isReply(err, "NOPERM", "ERR unknown command") {
			if !warned {
				c.opts.Logger.Warn("cannot subscribe; changes made through other servers are noticed later", "channel", c.opts.Channel, "error", err)
			}
			warned = true
			delay = forbiddenDelay
		} else {
			c.suspectRestart()
		}
		if !sleep(c.ctx, delay, nil) {
			return
		}
	}
}

// suspectRestart starts the health checks at once. A Redis that has restarted waits only briefly for news of a loss.
func (c *Client) suspectRestart() {
	notify(c.refresh)
	for _, m := range c.listMasters() {
		notify(m.recheck)
	}
}

// receive delivers messages until the connection fails. It avoids PubSub.Channel, which hides errors
// and does not notice a hanging server.
func (c *Client) receive() error {
	sub := c.rdb.Subscribe(c.ctx)
	defer sub.Close() //nolint:errcheck // the connection has already failed
	for {
		// SUBSCRIBE is idempotent, so it doubles as the keepalive. Redis must answer it in time.
		if err := sub.Subscribe(c.ctx, c.opts.Channel); err != nil {
			return err
		}
		if err := c.receiveOne(sub, c.opts.Timeout); err != nil {
			return err
		}

		var err error
		for err == nil {
			err = c.receiveOne(sub, keepaliveInterval)
		}
		wasSilent := errors.Is(err, os.ErrDeadlineExceeded)
		if !wasSilent {
			return err
		}
	}
}

// receiveOne waits for a confirmation or a message, and delivers the latter.
func (c *Client) receiveOne(sub *redis.PubSub, timeout time.Duration) error {
	event, err := sub.ReceiveTimeout(c.ctx, timeout)
	if err != nil {
		return err
	}
	if message, ok := event.(*redis.Message); ok {
		c.opts.OnMessage(message.Payload)
	}
	return nil
}
