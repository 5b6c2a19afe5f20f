package server

import "github.com/semserver/semserver/internal/command"

// dispatch executes a command, or adds it to the current batch or transaction.
func (c *conn) dispatch(args [][]byte) {
	if !c.refreshUser() {
		c.closing = true
		return
	}

	var call command.Call
	err := c.prepare(&call, args)
	if call.Spec != nil {
		c.server.calls[call.Spec.Index()].Inc()
		if c.lastCommand.Load() != call.Spec { // skip the atomic store, which costs much more than the load
			c.lastCommand.Store(call.Spec)
		}
	}

	if err == nil {
		err = c.applyShares(&call)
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

// prepare looks up, authorizes and parses a command, and stores the result in call. The call keeps no reference to
// args. If the command exists, call.Spec is set even when prepare returns an error.
func (c *conn) prepare(call *command.Call, args [][]byte) error {
	cmd, args, err := c.server.commands.Lookup(args)
	call.Spec = cmd

	// Report NOAUTH before any error of the lookup, so that an unauthenticated client cannot find out which commands
	// exist.
	allowedBeforeAuth := cmd != nil && cmd.Has(command.NoAuth)
	if !c.loggedIn() && !allowedBeforeAuth {
		return errNoAuth
	}
	if err != nil {
		return err
	}

	if c.tx != nil && cmd.Has(command.NoMulti) {
		return errorf("Command '%s' not allowed inside a transaction", cmd.FullName())
	}
	if err := command.Authorize(c.user, cmd, args); err != nil {
		return err
	}
	if c.inSubscriberMode() && !cmd.Has(command.SubscriberMode) {
		return errSubscriberMode(cmd.FullName())
	}

	// The remaining checks depend on the arguments.
	if err := c.parser.Parse(call, args); err != nil {
		return err
	}
	if c.tx != nil && call.Async() {
		return errorf("ASYNC is not allowed inside a transaction")
	}
	if err := command.AuthorizeCall(c.user, call); err != nil {
		return err
	}
	if c.tx != nil && call.Request != nil && c.server.cfg.CheckRequest != nil {
		return c.server.cfg.CheckRequest(call.Request)
	}
	return nil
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
