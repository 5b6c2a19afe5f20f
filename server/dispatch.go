package server

import (
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
)

// dispatch executes a command, or adds it to the current batch or transaction.
func (c *conn) dispatch(args [][]byte) {
	if !c.session.Refresh() {
		c.closing = true
		return
	}

	var call command.Call
	err := c.session.Prepare(&call, args, c.mode())
	if call.Spec != nil {
		c.server.sessions.CountCommand(call.Spec)
		if c.lastCommand.Load() != call.Spec { // skip the atomic store, which costs much more than the load
			c.lastCommand.Store(call.Spec)
		}
	}

	// A client of the default user need not send AUTH, so its first other command counts as its login.
	if err == nil && !c.pinned && !call.Spec.Has(command.NoAuth) {
		err = c.pin(c.session.User().Name)
	}

	switch {
	case err != nil:
		c.execBatch() // replies keep the order of the commands
		c.writeError(c.failTransaction(call.Spec, err))
	case c.tx != nil && !call.Spec.Has(command.NoQueue):
		c.queueInTransaction(&call, args)
	case call.IsPoll:
		c.poll(&call)
	case call.Request != nil:
		c.addToBatch(&call, c.stream.CommandSize())
	default:
		c.execBatch()
		c.runHandler(&call)
	}
}

// mode returns the state that decides which commands are allowed.
func (c *conn) mode() session.Mode {
	return session.Mode{Transaction: c.tx != nil, Subscriber: c.inSubscriberMode()}
}

// runHandler executes a command that does not use the backend.
func (c *conn) runHandler(call *command.Call) {
	reply, err := call.Spec.Handler.(handler)(c, call.Args)
	if err != nil {
		c.writeError(err)
		return
	}
	if _, written := reply.(noReply); !written {
		c.out.Value(reply)
	}
}
