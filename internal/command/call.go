package command

import (
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

// Call is a command that has been looked up and parsed. There are three kinds of call, and each uses one group of the
// fields after Spec.
type Call struct {
	Spec *Spec

	// A command with a handler has its arguments.
	Args []string

	// A command that the backend executes has a request, and the options that concern only its reply.
	Request    semaphore.Request
	Tag        string     // the value of SEM.ACQUIRE's ASYNC option, or empty
	WaitDenied error      // why an Acquire may not wait, or nil; see DisableWait
	Rows       int        // page size of a listing, such as SEM.HOLDERS; 0 for other requests
	Match      *glob.Glob // MATCH of a listing, or nil
	Holder     string     // HOLDER of SEM.HOLDERS, or empty
	MayWait    bool       // the request is an Acquire with WAIT > 0
	Details    bool       // the reply has named fields, because the command has DETAILS

	// SEM.POLL has neither arguments nor a request.
	IsPoll      bool
	PollTimeout time.Duration

	usesPrivilege bool // the call has the option Spec.privileged
}

// Async reports whether the call is a SEM.ACQUIRE with ASYNC.
func (c *Call) Async() bool { return c.Tag != "" }

// Blocks reports whether the call is a SEM.ACQUIRE that may block its connection.
func (c *Call) Blocks() bool { return c.MayWait && !c.Async() }

// DisableWait sets the WAIT of an Acquire to 0. If the request then gets no permit, its reply is reason, or null if
// reason is nil.
func (c *Call) DisableWait(reason error) {
	acquire := c.Request.(semaphore.Acquire)
	acquire.Wait = 0
	c.Request = acquire
	c.MayWait = false
	c.WaitDenied = reason
}

// Words converts a command to the form in which it comes from the wire.
func Words(words ...string) [][]byte {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	return args
}
