package server

import (
	"cmp"
	"math"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// blockedCall lets CLIENT UNBLOCK interrupt a blocking SEM.ACQUIRE.
type blockedCall struct {
	unblock chan error // receives the error to reply with, or nil for a null reply
}

// startWait registers an Acquire that the backend has queued. Each wait must be passed to finishWait once it has ended.
func (c *conn) startWait(call *command.Call, waiting *semaphore.Waiting) *wait {
	w := &wait{call: *call, backend: waiting, began: time.Now(), usage: c.server.usageOf(c.user.Name)}
	w.usage.waits.Add(1)
	c.server.metrics.waiting.Inc()
	c.waits.add(w)
	return w
}

// finishWait records an ended wait in the metrics, reports it to the observer, and returns the reply for its client.
func (c *conn) finishWait(w *wait) semaphore.Reply {
	reply := w.reply
	if reply.Value == nil && reply.Err == nil {
		reply.Err = w.reason
	}

	// To the observer, a duration of 0 means that the request did not wait.
	waited := w.ended.Sub(w.began)
	c.observe(w.call.Request, reply, max(waited, time.Nanosecond))

	// A grant can arrive just after the user has lost its permission.
	if grant, ok := reply.Value.(*semaphore.Grant); ok {
		if err := c.recheckPermission(&w.call); err != nil {
			unsent := newUnsentGrant(&w.call, grant)
			unsent.keepPosition = false // a user without permission may not return to the queue
			uncertain := c.revokeAndConfirm(unsent)[0]
			reply = semaphore.Reply{Err: cmp.Or(uncertain, err)}
		}
	}

	w.usage.waits.Add(-1)
	c.server.metrics.waiting.Dec()
	c.server.metrics.countWaited(reply, waited)
	return reply
}

// blockOn blocks the connection until a wait has ended, and sends its reply.
func (c *conn) blockOn(w *wait) {
	c.flush() // earlier replies must not wait for this one
	c.releaseBuffers()

	reply := c.awaitReply(w, c.blocked.Load().unblock, c.watch)
	c.blocked.Store(nil) // first, so that a client that has its reply is never listed as blocked

	c.writeReply(&w.call, reply)
	c.flush()
}

// awaitReply blocks until a wait has ended, and returns the reply for its client. If a reason arrives on unblock,
// which may be nil, awaitReply cancels the wait.
//
// While there is nothing to do, awaitReply calls sleep. That function must return after a wake-up and at shutdown,
// and report whether the client is still connected.
func (c *conn) awaitReply(w *wait, unblock <-chan error, sleep func() (connected bool)) semaphore.Reply {
	for !c.waits.hasEnded(w) {
		switch {
		case w.leaving:
			// Wait for the backend to confirm. It may have granted the permits before the request left the queue.
			<-c.woken
		case len(unblock) > 0:
			reason := <-unblock
			w.leave(w.backend.Cancel, reason)
		case c.server.shuttingDown():
			w.leave(w.backend.Detach, semaphore.ErrShutdown)
		default:
			connected := sleep()
			if !connected {
				c.hangUpWaits()
			}
		}
	}
	return c.finishWait(w)
}

// unblock ends the connection's blocking wait, and reports whether there was one. Any goroutine may call it.
func (c *conn) unblock(reason error) bool {
	blocked := c.blocked.Load()
	if blocked == nil {
		return false
	}
	select {
	case blocked.unblock <- reason:
		c.wake()
		return true
	default:
		return false
	}
}

// hangUpWaits removes all open waits from their queues, because the client is gone. A client that reconnects and
// retries can get its queue positions back. If its login is no longer valid, it loses them.
func (c *conn) hangUpWaits() {
	loginValid := c.refreshUser()
	for _, w := range c.waits.newestFirst() {
		switch {
		case w.leaving:
			continue
		case !loginValid:
			w.leave(w.backend.Cancel, errNoAuth)
		case c.server.shuttingDown():
			w.leave(w.backend.Detach, semaphore.ErrShutdown)
		default:
			c.server.metrics.hangups.Inc()
			w.leave(w.backend.HangUp, nil)
		}
	}
}

// discardWaits hangs up the ASYNC waits, blocks until they have ended, and revokes the unfetched grants.
func (c *conn) discardWaits() {
	c.hangUpWaits()

	// Collect all waits before revoking any grant. Otherwise the backend could give the freed permits to one of this
	// connection's remaining waits.
	var ended []*wait
	for {
		results, left := c.waits.fetch(math.MaxInt)
		ended = append(ended, results...)
		if left == 0 {
			break
		}
		<-c.woken
	}

	for _, w := range ended {
		reply := c.finishWait(w)
		if grant, ok := reply.Value.(*semaphore.Grant); ok {
			request := w.call.Request.(semaphore.Acquire)
			c.revoke(request.Key, grant, !request.GeneratedHolder)
		}
	}
}

// cancelForbiddenWaits ends the waits that the user's current permissions do not allow.
func (c *conn) cancelForbiddenWaits() {
	for _, w := range c.waits.newestFirst() {
		if err := command.AuthorizeWait(c.user, &w.call); err != nil {
			w.leave(w.backend.Cancel, err)
		}
	}
}

// recheckPermission authorizes a call again after its wait, in case the users have been reloaded.
func (c *conn) recheckPermission(call *command.Call) error {
	if !c.refreshUser() {
		c.socket.Abort()
		return errNoAuth
	}
	return command.AuthorizeWait(c.user, call)
}
