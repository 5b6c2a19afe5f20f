package server

import (
	"bytes"
	"slices"
	"strings"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/acl"
)

// Nothing is ever published here. Subscriptions are accepted because clients open them in passing,
// and count right because clients wait for the number.

// pubsubCommands describes the SUBSCRIBE family.
func pubsubCommands() []*command {
	const asks = flagPubsub | flagSubscribed | flagNoMulti
	all := []*command{
		{name: "subscribe", usage: "channel…", flags: asks, hears: (*acl.User).MayHear, run: runSubscribe, summary: "Accepted; nothing is ever published."},
		{name: "unsubscribe", usage: "[channel…]", flags: asks, run: runUnsubscribe, summary: "Ends subscriptions."},
		{name: "psubscribe", usage: "pattern…", flags: asks, hears: (*acl.User).MayHearPattern, run: runSubscribe, summary: "Accepted; nothing is ever published."},
		{name: "punsubscribe", usage: "[pattern…]", flags: asks, run: runUnsubscribe, summary: "Ends subscriptions to patterns."},
		{name: "ssubscribe", usage: "channel…", flags: asks, hears: (*acl.User).MayHear, run: runSubscribe, summary: "Accepted; nothing is ever published."},
		{name: "sunsubscribe", usage: "[channel…]", flags: asks, run: runUnsubscribe, summary: "Ends subscriptions to shard channels."},
		{name: "publish", usage: "channel message", flags: flagPubsub | flagFast, run: runPublish, summary: "Refused: nothing is ever published."},
		{name: "spublish", usage: "channel message", flags: flagPubsub | flagFast, run: runPublish, summary: "Refused: nothing is ever published."},
		{name: "pubsub", summary: "Shows subscriptions at this server.", flags: flagPubsub, subs: []*command{
			{name: "channels", usage: "[pattern]", run: runPubsubChannels, summary: "Lists the channels that somebody has subscribed to."},
			{name: "numsub", usage: "[channel…]", run: runPubsubNumSub, summary: "Returns how many have subscribed to channels."},
			{name: "numpat", run: runPubsubNumPat, summary: "Returns how many patterns there are subscriptions to."},
			{name: "shardchannels", usage: "[pattern]", run: runPubsubChannels, summary: "Lists the shard channels that somebody has subscribed to."},
			{name: "shardnumsub", usage: "[channel…]", run: runPubsubNumSub, summary: "Returns how many have subscribed to shard channels."},
		}},
	}
	for _, c := range all {
		c.group = "pubsub"
	}
	return all
}

// subscriptions are the channels of one connection, in the order of subscribing, by family: "",
// "p" or "s".
type subscriptions struct {
	names map[string][]string
}

// confined reports whether nothing but subscribing is allowed: in RESP2, messages and replies look
// the same.
func (s *subscriptions) confined(proto int) bool { return proto == 2 && s.total() > 0 }

func (s *subscriptions) total() int {
	n := 0
	for _, names := range s.names {
		n += len(names)
	}
	return n
}

// count is the number that replies carry: shard channels are counted by themselves.
func (s *subscriptions) count(family string) int64 {
	if family == "s" {
		return int64(len(s.names["s"]))
	}
	return int64(len(s.names[""]) + len(s.names["p"]))
}

func (s *subscriptions) add(family, name string) {
	if s.names == nil {
		s.names = map[string][]string{}
	}
	if !slices.Contains(s.names[family], name) {
		s.names[family] = append(s.names[family], name)
	}
}

func (s *subscriptions) remove(family, name string) {
	if i := slices.Index(s.names[family], name); i >= 0 {
		s.names[family] = slices.Delete(s.names[family], i, i+1)
	}
}

// subscribe changes the subscriptions of this client, which others may look at.
func (c *conn) subscribe(change func(*subscriptions)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.channels)
}

// subscriptions returns how many there are of each family. It may be called from any goroutine.
func (c *conn) subscriptions() (channels, patterns, shards int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.channels.names
	return len(n[""]), len(n["p"]), len(n["s"])
}

// subscribed reports whether there are any. It may be called from any goroutine.
func (c *conn) subscribed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.channels.total() > 0
}

// subscribing splits a command's name into what it does and the family it does it to.
func subscribing(args [][]byte) (kind, family string) {
	kind = strings.ToLower(string(args[0]))
	if kind[0] == 'p' || strings.HasPrefix(kind, "ss") || strings.HasPrefix(kind, "sun") {
		family = kind[:1]
	}
	return kind, family
}

func runSubscribe(c *conn, args [][]byte) error {
	kind, family := subscribing(args)
	if limit := maxSubscriptions; c.channels.total()+len(args)-1 > limit {
		c.refuse(semaphore.Errorf(semaphore.CodeInvalid, "more than %d subscriptions on one connection", limit))
		return nil
	}
	for _, a := range args[1:] {
		if len(a) > semaphore.MaxName {
			c.refuse(semaphore.Errorf(semaphore.CodeInvalid, "channel is longer than %d bytes", semaphore.MaxName))
			return nil
		}
	}
	for _, a := range args[1:] {
		c.subscribe(func(s *subscriptions) { s.add(family, string(a)) })
		c.subscription(kind, family, string(a))
	}
	return nil
}

func runUnsubscribe(c *conn, args [][]byte) error {
	kind, family := subscribing(args)
	names := slices.Clone(c.channels.names[family])
	if len(args) > 1 {
		names = nil
		for _, a := range args[1:] {
			names = append(names, string(a))
		}
	}
	for _, n := range names {
		c.subscribe(func(s *subscriptions) { s.remove(family, n) })
		c.subscription(kind, family, n)
	}
	if len(names) == 0 {
		c.out.push(3)
		c.out.bulk(kind)
		c.out.null()
		c.out.number(c.channels.count(family))
	}
	return nil
}

func (c *conn) subscription(kind, family, name string) {
	c.out.push(3)
	c.out.bulk(kind)
	c.out.bulk(name)
	c.out.number(c.channels.count(family))
}

// runPublish refuses: to answer that nobody was reached would be untrue where somebody has subscribed.
func runPublish(c *conn, args [][]byte) error {
	c.refuse(semaphore.Errorf(semaphore.CodeInvalid, "%s is not supported: nothing is ever published here", strings.ToUpper(string(args[0]))))
	return nil
}

// audience counts the subscriptions of a family at this server, by name.
func (s *Server) audience(family string) map[string]int64 {
	n := map[string]int64{}
	for _, c := range s.clients() {
		c.mu.Lock()
		for _, name := range c.channels.names[family] {
			n[name]++
		}
		c.mu.Unlock()
	}
	return n
}

// shardFamily is the family that a subcommand of PUBSUB is about.
func shardFamily(args [][]byte) string {
	if bytes.EqualFold(args[1][:min(5, len(args[1]))], []byte("shard")) {
		return "s"
	}
	return ""
}

func runPubsubChannels(c *conn, args [][]byte) error {
	pattern := []byte("*")
	switch {
	case len(args) > 3:
		c.refuse(errSubArguments(args))
		return nil
	case len(args) == 3:
		pattern = args[2]
	}
	if len(pattern) > glob.MaxPattern {
		c.refuse(errLongPattern)
		return nil
	}
	g := glob.Compile(string(pattern))
	var names []string
	for name := range c.server.audience(shardFamily(args)) {
		if g.Match(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	c.out.array(len(names))
	for _, n := range names {
		c.out.bulk(n)
	}
	return nil
}

func runPubsubNumSub(c *conn, args [][]byte) error {
	audience := c.server.audience(shardFamily(args))
	c.out.array(2 * (len(args) - 2))
	for _, a := range args[2:] {
		c.out.bytes(a)
		c.out.number(audience[string(a)])
	}
	return nil
}

func runPubsubNumPat(c *conn, _ [][]byte) error {
	c.out.number(int64(len(c.server.audience("p"))))
	return nil
}
