package load

import (
	"math/rand/v2"
	"os"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/tests/faults/internal/check"
	"github.com/semserver/semserver/tests/faults/internal/history"
)

const (
	// timeoutMargin extends the read timeout, to distinguish a late reply from a missing one.
	timeoutMargin = time.Second
	// redialDelay is the pause after a failed dial.
	redialDelay = 30 * time.Millisecond
)

// unreachable is the code of a request that was never sent. It is not recorded.
const unreachable = "unreachable"

// Caller sends requests to one node at a time and records the results. It is not safe for concurrent use.
type Caller struct {
	ID      int
	Addrs   []string // client addresses in node order
	Config  check.Config
	History *history.Recorder
	Random  *rand.Rand

	node int // numbered from 1; 0 until a node is chosen
	conn *resptest.Conn
}

// UseNode directs later requests to the given node.
func (c *Caller) UseNode(node int) {
	if c.node != node {
		c.Close()
		c.node = node
	}
}

// SwitchNode directs later requests to a random other node, if there is one.
func (c *Caller) SwitchNode() {
	next := 1 + c.Random.IntN(len(c.Addrs))
	if next == c.node {
		next = 1 + next%len(c.Addrs)
	}
	c.Close()
	c.node = next
}

// Close closes the connection. The next request opens a new one.
func (c *Caller) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// Do sends a request and returns its result. If the dial fails, the next request uses another node.
func (c *Caller) Do(o history.Op) history.Result {
	return c.send(o, check.ReplyTimeout(c.Config, o)+timeoutMargin, history.TimedOut)
}

// HangUp sends a request and disconnects unless the reply arrives within timeout.
func (c *Caller) HangUp(o history.Op, timeout time.Duration) history.Result {
	return c.send(o, timeout, history.HungUp)
}

func (c *Caller) send(o history.Op, timeout time.Duration, timeoutCode string) history.Result {
	if !c.connect() {
		return history.Result{Outcome: history.Rejected, Code: unreachable}
	}
	o.Client = c.ID
	o.Node = c.node
	o.Call = c.History.Now()
	o.Result = c.roundTrip(o, timeout, timeoutCode)
	o.Return = c.History.Now()
	c.History.Add(o)
	if o.Result.Outcome == history.Unknown {
		c.Close()
	}
	return o.Result
}

func (c *Caller) connect() bool {
	if c.conn != nil {
		return true
	}
	if c.node == 0 {
		c.node = 1 + c.Random.IntN(len(c.Addrs))
	}
	conn, err := resptest.Dial(c.Addrs[c.node-1])
	if err != nil {
		c.SwitchNode()
		<-time.After(redialDelay)
		return false
	}
	c.conn = conn
	return true
}

func (c *Caller) roundTrip(o history.Op, timeout time.Duration, timeoutCode string) history.Result {
	broken := func(err error) history.Result {
		return history.Result{Outcome: history.Unknown, Code: history.Broken, Text: err.Error()}
	}
	if err := c.conn.Send(commandArgs(o)...); err != nil {
		return broken(err)
	}
	reply, err := c.conn.Receive(timeout)
	if os.IsTimeout(err) {
		return history.Result{Outcome: history.Unknown, Code: timeoutCode}
	}
	if err != nil {
		return broken(err)
	}
	return parseReply(o, reply)
}
