package server

import (
	"cmp"
	"context"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// blockedCall lets CLIENT UNBLOCK interrupt a waiting SEM.ACQUIRE.
type blockedCall struct {
	since   time.Time
	unblock chan error // receives the error to reply with, or nil for a null reply
}

// waitForGrant blocks until a queued Acquire has a reply, and sends it.
func (c *conn) waitForGrant(call call, waiting *semaphore.Waiting) {
	c.flush()
	c.releaseBuffers()
	connected, stopWatching := c.watchDisconnect()
	reply := c.awaitGrant(connected, &call, waiting)
	switch {
	case connected.Err() != nil:
		stopWatching() // records the disconnect, so that flush revokes a grant
	case c.peek != nil:
		stopWatching() // with TLS, flush reads from the connection
	default:
		defer stopWatching() // takes a goroutine switch, which should not delay the grant
	}
	c.writeReply(&call, reply)
	c.flush()
}

// awaitGrant blocks until a queued Acquire has a reply, and counts it. It clears c.blocked, which must be set.
func (c *conn) awaitGrant(connected context.Context, call *call, waiting *semaphore.Waiting) semaphore.Reply {
	metrics := c.server.metrics
	metrics.waiting.Inc()
	reply := c.awaitReply(connected, call, waiting)
	metrics.waiting.Dec()

	// A grant can arrive just after the user has lost its permission.
	if grant, ok := reply.Value.(*semaphore.Grant); ok {
		if err := c.recheckPermission(call); err != nil {
			c.revoke(call.request.Semaphore(), grant, false)
			reply = semaphore.Reply{Err: err}
		}
	}
	metrics.countWaited(reply, time.Since(c.blocked.Swap(nil).since))
	if connected.Err() != nil {
		metrics.hangups.Inc()
	}
	return reply
}

// awaitReply returns the backend's reply, or ends the wait early. After a disconnect or a shutdown, the client
// can reclaim its queue position. A client that is unblocked or loses its permission cannot.
func (c *conn) awaitReply(connected context.Context, call *call, w *semaphore.Waiting) (result semaphore.Reply) {
	queued := time.Now()
	defer func() { c.observe(call.request, result, time.Since(queued)) }()
	done := make(chan semaphore.Reply, 1)
	w.OnFinish(func(reply semaphore.Reply) { done <- reply })
	for {
		select {
		case reply := <-done:
			return reply
		case <-connected.Done():
			if c.recheckPermission(call) != nil { // the server itself has closed the connection
				return leaveQueue(done, w.Cancel, nil)
			}
			return leaveQueue(done, w.HangUp, nil)
		case <-c.server.shutdown:
			return leaveQueue(done, w.Detach, semaphore.ErrShutdown)
		case err := <-c.blocked.Load().unblock:
			return leaveQueue(done, w.Cancel, err)
		case <-c.users.replaced:
			if err := c.recheckPermission(call); err != nil {
				return leaveQueue(done, w.Cancel, err)
			}
		}
	}
}

// leaveQueue ends a wait with one of w's functions. It returns reason as the reply, unless a grant or an error
// came first.
func leaveQueue(done <-chan semaphore.Reply, leave func(), reason error) semaphore.Reply {
	leave()
	reply := <-done
	if reply.Value == nil && reply.Err == nil {
		reply.Err = reason
	}
	return reply
}

// recheckPermission authorizes a waiting call again, in case the users have been reloaded.
func (c *conn) recheckPermission(call *call) error {
	if !c.refreshUser() {
		c.abort()
		return errNoAuth
	}
	return cmp.Or(authorize(c.user, call.cmd, [][]byte{[]byte(call.request.Semaphore())}), authorizeGroup(c.user, call.request))
}

// unblock ends the connection's wait, and reports whether there was one. Any goroutine may call it.
func (c *conn) unblock(reason error) bool {
	if blocked := c.blocked.Load(); blocked != nil {
		select {
		case blocked.unblock <- reason:
			return true
		default:
		}
	}
	return false
}
