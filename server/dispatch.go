package server

import (
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// call is a command that has been looked up, authorized and parsed. There are three kinds of call, and each uses one
// group of the fields after size.
type call struct {
	cmd  *command
	size int // bytes of the command on the wire; 0 in a Session

	// A command that the server executes itself has these arguments for cmd.handle.
	args []string

	// A command that the backend executes has a request.
	request        semaphore.Request
	mayWait        bool       // the request is an Acquire with WAIT > 0
	waitDenied     error      // why an Acquire may not wait, or nil; see disableWait
	tag            string     // the value of SEM.ACQUIRE's ASYNC option, or empty
	rows           int        // page size of a listing, such as SEM.HOLDERS; 0 for other requests
	withSlots      bool       // SEM.ACQUIRE or SEM.HOLDERS has SLOTS
	withReason     bool       // SEM.ACQUIRE or SEM.RENEW has REASON
	withRetryAfter bool       // SEM.ACQUIRE has RETRYAFTER
	match          *glob.Glob // MATCH of a listing, or nil

	// SEM.POLL has neither args nor a request.
	isPoll      bool
	pollTimeout time.Duration
}

// async reports whether the call is a SEM.ACQUIRE with ASYNC.
func (c *call) async() bool { return c.tag != "" }

// disableWait sets the WAIT of an Acquire to 0. If the request then gets no permit, its reply is reason, or null if
// reason is nil.
func (c *call) disableWait(reason error) {
	acquire := c.request.(semaphore.Acquire)
	acquire.Wait = 0
	c.request = acquire
	c.mayWait = false
	c.waitDenied = reason
}

// dispatch executes a command, or adds it to the current batch or transaction.
func (c *conn) dispatch(args [][]byte) {
	if !c.refreshUser() {
		c.closing = true
		return
	}

	call := call{size: c.stream.CommandSize()}
	err := c.prepare(&call, args)
	if call.cmd != nil {
		call.cmd.calls.Inc()
		if c.lastCommand.Load() != call.cmd { // skip the atomic store, which costs much more than the load
			c.lastCommand.Store(call.cmd)
		}
	}

	if err == nil {
		err = c.applyShares(&call)
	}

	switch {
	case err != nil:
		c.execBatch() // replies keep the order of the commands
		c.writeError(c.failTransaction(call.cmd, err))
	case c.tx != nil && !call.cmd.has(flagNoQueue):
		c.queueInTransaction(&call, args)
	case call.isPoll:
		c.poll(&call)
	case call.request != nil:
		c.addToBatch(&call)
	default:
		c.execBatch()
		c.runHandler(&call)
	}
}

// prepare looks up, authorizes and parses a command, and stores the result in call. The call keeps no reference to
// args. If the command exists, call.cmd is set even when prepare returns an error.
func (c *conn) prepare(call *call, args [][]byte) error {
	cmd, args, err := c.server.commands.lookup(args)
	call.cmd = cmd

	// Report NOAUTH before any error of the lookup, so that an unauthenticated client cannot find out which commands
	// exist.
	allowedBeforeAuth := cmd != nil && cmd.has(flagNoAuth)
	if !c.loggedIn() && !allowedBeforeAuth {
		return errNoAuth
	}
	if err != nil {
		return err
	}

	if c.tx != nil && cmd.has(flagNoMulti) {
		return errorf("Command '%s' not allowed inside a transaction", cmd.fullName)
	}
	if err := authorize(c.user, cmd, args); err != nil {
		return err
	}
	if c.inSubscriberMode() && !cmd.has(flagSubscriberMode) {
		return errSubscriberMode(cmd.fullName)
	}

	// A command without a parser has a handler, which interprets the arguments itself.
	if cmd.parse == nil {
		call.args = make([]string, len(args))
		for i, arg := range args {
			call.args[i] = string(arg)
		}
		return nil
	}

	// The remaining checks depend on the arguments.
	if err := c.parser.parse(call, args); err != nil {
		return err
	}
	if c.tx != nil && call.async() {
		return errorf("ASYNC is not allowed inside a transaction")
	}
	privileged := cmd.privileged
	if privileged != nil && !c.user.CanRun(privileged.permission) && c.parser.has(privileged.option) {
		// A template's capacity overrules CAPACITY, so the option needs no permission. But the semaphore may be older
		// than the template, so the request must not bring its number.
		acquire, isAcquire := call.request.(semaphore.Acquire)
		if !isAcquire || !acquire.HasTemplateCapacity() {
			return errNoCommandPermission(privileged.permission)
		}
		acquire.Create = false
		acquire.Capacity = 0
		call.request = acquire
	}
	if err := authorizeGroup(c.user, call.request); err != nil {
		return err
	}
	if c.tx != nil && c.server.cfg.CheckRequest != nil {
		return c.server.cfg.CheckRequest(call.request)
	}
	return nil
}

// authorize checks that user may run cmd, and may access its key. The args follow the command's name.
func authorize(user *acl.User, cmd *command, args [][]byte) error {
	switch {
	case cmd.has(flagNoAuth | flagNoACL):
		return nil
	case !user.CanRun(cmd.fullName):
		return errNoCommandPermission(cmd.fullName)
	case cmd.keyAccess != 0 && !user.CanAccessKey(args[0], cmd.keyAccess):
		return errNoKeyPermission
	case cmd.allKeys != 0 && !user.CanAccessAllKeys(cmd.allKeys):
		return errNeedsAllKeys
	}
	return nil
}

// authorizeGroup checks that user may name the group of a request. An Acquire without GROUP names the group "".
func authorizeGroup(user *acl.User, request semaphore.Request) error {
	var group string
	switch r := request.(type) {
	case semaphore.Acquire:
		group = r.Group
	case semaphore.SetGroup:
		group = r.Group
	case semaphore.Pause:
		// Without GROUP, a pause stops all groups, including those that the user may not name.
		if !r.HasGroup && user.HasGroupRules() {
			return errGroupRequired
		}
		group = r.Group
	default:
		return nil
	}
	if !user.CanNameGroup(group) {
		return errNoGroupPermission(group)
	}
	return nil
}

// runHandler executes a command that does not use the backend.
func (c *conn) runHandler(call *call) {
	reply, err := call.cmd.handle(c, call.args)
	if err != nil {
		c.writeError(err)
		return
	}
	if _, written := reply.(noReply); !written {
		c.out.Value(reply)
	}
}
