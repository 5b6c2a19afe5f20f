package server

import (
	"slices"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// maxSubscriptions limits the channels of one connection.
const maxSubscriptions = 128

// pubsubCommands exist because some client libraries subscribe when they connect.
func pubsubCommands() []*command.Spec {
	const flags = command.Pubsub | command.SubscriberMode | command.NoMulti
	return []*command.Spec{
		{Name: "subscribe", Usage: "channel...", Flags: flags, Handler: handleSubscribe, Summary: "Subscribes to channels. Nothing is ever published."},
		{Name: "unsubscribe", Usage: "[channel...]", Flags: flags, Handler: handleUnsubscribe, Summary: "Unsubscribes from channels."},
	}
}

// inSubscriberMode reports whether the client has subscriptions and uses RESP2. As in Redis, most commands are then
// rejected, because a RESP2 client cannot tell their replies from published messages.
func (c *conn) inSubscriberMode() bool { return len(c.channels) > 0 && !c.out.RESP3() }

func handleSubscribe(c *conn, channels []string) (any, error) {
	if len(c.channels)+len(channels) > maxSubscriptions {
		return nil, errorf("more than %d subscriptions on one connection", maxSubscriptions)
	}
	if slices.ContainsFunc(channels, func(s string) bool { return len(s) > semaphore.MaxName }) {
		return nil, errorf("channel is longer than %d bytes", semaphore.MaxName)
	}
	for _, channel := range channels {
		if !slices.Contains(c.channels, channel) {
			c.channels = append(c.channels, channel)
		}
		c.out.Value(stream.Push{"subscribe", channel, len(c.channels)})
	}
	c.updateInfo(func(i *clientInfo) { i.subscriptions = len(c.channels) })
	return noReply{}, nil
}

func handleUnsubscribe(c *conn, channels []string) (any, error) {
	if len(channels) == 0 {
		channels = slices.Clone(c.channels)
	}
	if len(channels) == 0 {
		return stream.Push{"unsubscribe", nil, 0}, nil
	}
	for _, channel := range channels {
		c.channels = slices.DeleteFunc(c.channels, func(s string) bool { return s == channel })
		c.out.Value(stream.Push{"unsubscribe", channel, len(c.channels)})
	}
	c.updateInfo(func(i *clientInfo) { i.subscriptions = len(c.channels) })
	return noReply{}, nil
}
