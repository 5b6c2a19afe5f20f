package server

import "github.com/semserver/semserver/semaphore"

// transactionCommands describes MULTI and what belongs to it.
func transactionCommands() []*command {
	all := []*command{
		{name: "multi", flags: flagFast, run: runMulti, summary: "Begins to queue commands."},
		{name: "exec", run: runExec, summary: "Carries out the queued commands, each by itself: none is undone because another was refused. WAIT counts as 0."},
		{name: "discard", flags: flagFast | flagFree, run: runDiscard, summary: "Forgets the queued commands."},
		{name: "watch", usage: "key…", flags: flagFast, keyed: true, run: runWatch, summary: "Refused: semaphores cannot be watched."},
	}
	for _, c := range all {
		c.flags |= flagNoQueue
	}
	all = append(all, &command{name: "unwatch", flags: flagFast, run: runOK, summary: "Accepted; nothing is watched."})
	for _, c := range all {
		c.group = "transactions"
	}
	return all
}

const (
	// maxQueued is how many commands a transaction takes: no more than one run has requests.
	maxQueued = semaphore.MaxBatch
	// maxListed is how many rows the listings of one transaction may have together. Elsewhere a listing ends
	// a run, so that only one is in memory.
	maxListed = 4 * semaphore.MaxCount
)

// transaction is the queue between MULTI and EXEC.
type transaction struct {
	queue   [][][]byte
	size    int  // bytes queued
	listed  int  // rows that the listings queued may have
	aborted bool // a command was refused: EXEC refuses the rest
}

// add queues a command, or refuses it and with it the whole transaction.
func (t *transaction) add(c *conn, cmd *command, args [][]byte, refused *semaphore.Error) error {
	if refused == nil {
		refused = t.admit(c, cmd, args)
	}
	if refused != nil {
		t.aborted = true
		c.refuse(refused)
		return nil
	}
	kept := make([][]byte, len(args))
	for i, a := range args {
		kept[i] = append([]byte(nil), a...)
	}
	t.queue = append(t.queue, kept)
	c.out.status("QUEUED")
	return c.relieve()
}

// admit checks what can be checked before the command's turn.
func (t *transaction) admit(c *conn, cmd *command, args [][]byte) *semaphore.Error {
	for _, a := range args {
		t.size += len(a)
	}
	if len(t.queue) == maxQueued || t.size > maxCommandBytes {
		return semaphore.Errorf(semaphore.CodeInvalid, "transaction is longer than %d commands or %d bytes", maxQueued, maxCommandBytes)
	}
	if cmd.parse == nil {
		return nil
	}
	q, err := cmd.request(&c.rules, &c.words, args[1:])
	if t.listed += q.rows(); t.listed > maxListed {
		return semaphore.Errorf(semaphore.CodeInvalid, "transaction lists more than %d rows; COUNT asks for fewer", maxListed)
	}
	return err
}

// step is a queued command whose turn has come.
type step struct {
	command *command
	args    [][]byte
	refused *semaphore.Error
}

// prepare finds out what a queued command asks for, and adds it to the run if that is for the backend.
func (c *conn) prepare(args [][]byte) step {
	s := step{args: args}
	if s.command, s.refused = c.resolve(args); s.refused != nil {
		return s
	}
	c.server.metrics.commands[s.command.index].Inc()
	if s.command.parse == nil {
		return s
	}
	q, refused := s.command.request(&c.rules, &c.words, args[1:])
	if refused != nil {
		s.refused = refused
		return s
	}
	q.stayOut()
	c.run = append(c.run, q)
	return s
}

// perform carries out what was queued. All requests reach the backend in one run, whatever stands between
// them, for that is what an engine can decide as one step. Whatever happens to the client meanwhile, every reply is
// encoded: so each grant is either told or given back.
func (t *transaction) perform(c *conn) error {
	steps := make([]step, len(t.queue))
	for i, args := range t.queue {
		steps[i] = c.prepare(args)
	}
	run, replies := c.run, c.decide()
	c.out.array(len(steps))
	var end error
	for _, s := range steps {
		var err error
		switch {
		case s.refused != nil:
			c.refuse(s.refused)
		case s.command.parse != nil:
			c.server.metrics.decided(run[0].request, replies[0])
			c.out.answer(&run[0], replies[0])
			run, replies = run[1:], replies[1:]
		default:
			err = s.command.run(c, s.args)
		}
		if e := c.relieve(); err == nil {
			err = e
		}
		if end == nil {
			end = err
		}
	}
	c.decided()
	return end
}

func runMulti(c *conn, _ [][]byte) error {
	if c.multi != nil {
		c.refuse(refusal("MULTI calls can not be nested"))
		return nil
	}
	c.multi = &transaction{}
	c.out.ok()
	return nil
}

func runExec(c *conn, _ [][]byte) error {
	t := c.multi
	switch {
	case t == nil:
		c.refuse(refusal("EXEC without MULTI"))
		return nil
	case t.aborted:
		c.multi = nil
		c.refuse(errExecAborted)
		return nil
	}
	c.multi = nil
	return t.perform(c)
}

func runDiscard(c *conn, _ [][]byte) error {
	if c.multi == nil {
		c.refuse(refusal("DISCARD without MULTI"))
		return nil
	}
	c.multi = nil
	c.out.ok()
	return nil
}

// runWatch refuses: accepting it would promise that EXEC notices changes.
func runWatch(c *conn, _ [][]byte) error {
	if c.multi != nil {
		c.refuse(refusal("WATCH inside MULTI is not allowed"))
		return nil
	}
	c.refuse(refusal("WATCH is not supported: requests on semaphores are safe without it"))
	return nil
}
