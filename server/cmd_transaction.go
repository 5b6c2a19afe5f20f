package server

import (
	"bytes"
	"strings"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server/internal/stream"
)

// maxTransactionRows limits the total page size of the listings, such as SEM.HOLDERS, in one transaction. EXEC holds
// all of their pages in memory at once.
const maxTransactionRows = maxRowsInProgress

// argOverhead is the memory that a queued argument needs in addition to its text.
const argOverhead = 24

func transactionCommands() []*command.Spec {
	return []*command.Spec{
		{Name: "multi", Flags: command.Fast | command.NoQueue, Handler: handleMulti, Summary: "Starts a transaction."},
		{Name: "exec", Flags: command.NoQueue, Handler: handleExec, Summary: "Executes the transaction."},
		{Name: "discard", Flags: command.Fast | command.NoQueue | command.NoACL, Handler: handleDiscard, Summary: "Discards the transaction."},
		{Name: "unwatch", Flags: command.Fast, Handler: always(stream.OK), Summary: "Has no effect."},
	}
}

// transaction holds the commands between MULTI and EXEC.
type transaction struct {
	commands [][][]byte // each as Stream.Next returned it
	bytes    int        // total size of all arguments
	memory   int        // size of commands, for the buffer limit
	rows     int        // how many rows the listings may return
	failed   bool       // a command was rejected, so EXEC fails
}

func (c *conn) queueInTransaction(call *command.Call, args [][]byte) {
	tx := c.tx

	// Copy args, because they point into the read buffer, which the next read overwrites.
	copied := make([][]byte, len(args))
	memory := 0
	for i, arg := range args {
		copied[i] = bytes.Clone(arg)
		memory += len(arg) + argOverhead
		tx.bytes += len(arg)
	}
	tx.rows += call.Rows

	switch {
	case len(tx.commands) == semaphore.MaxBatch || tx.bytes > stream.MaxCommandBytes:
		tx.failed = true
		c.writeError(errorf("transaction is longer than %d commands or %d bytes", semaphore.MaxBatch, stream.MaxCommandBytes))
	case tx.rows > maxTransactionRows:
		tx.failed = true
		c.writeError(errorf("transaction lists more than %d rows; use a smaller COUNT", maxTransactionRows))
	default:
		tx.commands = append(tx.commands, copied)
		tx.memory += memory
		c.out.Value(stream.Status("QUEUED"))
	}
}

// failTransaction makes the current transaction fail, if there is one, because cmd was rejected with err. It
// returns the error for the client. As in Redis, a rejected EXEC also ends the transaction.
func (c *conn) failTransaction(cmd *command.Spec, err error) error {
	if cmd != nil && cmd.Name == "exec" {
		c.tx = nil
		reason := strings.TrimPrefix(err.Error(), "ERR ")
		return semaphore.Errorf(errExecAborted.Code, "Transaction discarded because of: %s", reason)
	}
	if c.tx != nil {
		c.tx.failed = true
	}
	return err
}

func handleMulti(c *conn, _ []string) (any, error) {
	if c.tx != nil {
		return nil, errorf("MULTI calls can not be nested")
	}
	c.tx = &transaction{}
	return stream.OK, nil
}

func handleDiscard(c *conn, _ []string) (any, error) {
	if c.tx == nil {
		return nil, errorf("DISCARD without MULTI")
	}
	c.tx = nil
	return stream.OK, nil
}

// handleExec passes all of the transaction's backend requests in one batch, which is atomic in cluster mode. The
// commands with a handler run after that batch, but the replies are in the order of the commands.
func handleExec(c *conn, _ []string) (any, error) {
	tx := c.tx
	if tx == nil {
		return nil, errorf("EXEC without MULTI")
	}

	err := c.admitTransaction(tx)
	c.tx = nil
	if err != nil {
		return nil, err
	}
	defer func() { c.batch.memory = 0 }()

	// Prepare the commands again, because permissions may have changed since they were queued.
	calls := make([]command.Call, len(tx.commands))
	errs := make([]error, len(tx.commands))
	for i, args := range tx.commands {
		call := &calls[i]
		errs[i] = c.session.Prepare(call, args, c.mode())
		if errs[i] != nil {
			call.Request = nil // Do skips it
			continue
		}

		// Like Redis's blocking commands, SEM.ACQUIRE does not block inside a transaction.
		if call.MayWait {
			call.DisableWait(nil)
		}
	}

	c.chargeBuffers()
	replies := c.session.Do(calls)
	c.batch.memory += memoryOfSlots(replies)
	c.encodePages(calls, replies)

	// Encode every reply even after a write has failed, so that flush revokes the grants.
	c.out.ArrayHeader(len(calls))
	for i := range calls {
		call := &calls[i]
		switch {
		case errs[i] != nil:
			c.writeError(errs[i])
		case call.Request != nil:
			c.writeReply(call, replies[0])
			replies = replies[1:]
		default:
			c.runHandler(call)
		}
		c.flushIfFull()
	}
	return noReply{}, nil
}

// admitTransaction waits for the gate if the transaction has listings, and finds memory for its calls. Unlike a pipeline, a
// transaction cannot proceed in small steps, so it fails if there is none.
func (c *conn) admitTransaction(tx *transaction) error {
	if tx.failed {
		return errExecAborted
	}
	if err := c.enterListings(tx.rows); err != nil {
		return err
	}

	memory := tx.memory + memoryOfCalls(len(tx.commands), tx.bytes)
	if memory > bufferlimit.Allowance && !c.reserve(memory) {
		c.leaveListings()
		return errNoMemory
	}
	c.batch.memory = memory
	return nil
}
