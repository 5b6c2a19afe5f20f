package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// A backup keeps a copy-on-write snapshot alive until it is sent. These limits bound the memory of those snapshots.
const (
	maxBackups    = 2 // at a time, per server
	maxBackupTime = 10 * time.Minute
)

var (
	errNoBackups = errorf("backup and restore are only available in cluster mode; " +
		"in Redis mode, back up Redis itself, and save the settings with semctl export")
	errNeedsAllGroups = semaphore.Errorf("NOPERM", "a restore replaces all groups, but the user may name only some; remove its %%G rules")
	errTooManyBackups = semaphore.Errorf(semaphore.CodeBusy, "this server is already sending %d backups; retry later", maxBackups)
)

// Backups takes and restores backups. It must work on any node and be safe for concurrent use. Its methods must return
// within seconds, because Shutdown waits for them.
type Backups interface {
	// Backup returns a backup with every change that was acknowledged before the call.
	Backup(ctx context.Context) (Backup, error)
	// Restore loads one chunk of a backup, and reports whether the backup has now replaced the semaphores. It is
	// idempotent. id is the same for all chunks of one restore.
	Restore(id, chunk string, force bool) (done bool, err error)
}

// Backup is an immutable backup.
type Backup interface {
	// WriteTo writes it in the format of package backupfile. Every call writes the same bytes.
	io.WriterTo
	// Summary describes it.
	Summary() backupfile.Summary
}

func backupCommands() []*command.Spec {
	return []*command.Spec{
		{Name: "sem.backup", Flags: command.Admin | command.NoMulti, AllKeys: acl.Read, Handler: handleBackup,
			Summary: "Returns a backup of all semaphores and their holders, for semctl backup. Cluster mode only.",
			Reply:   "The backup, as one string."},
		{Name: "sem.restore", Usage: "id chunk [FORCE]", Flags: command.Admin | command.NoMulti, AllKeys: acl.Write, Handler: handleRestore,
			Summary: "Loads the next chunk of a backup, for semctl restore. The last chunk replaces all semaphores. Cluster mode only.",
			Reply:   "0 if more chunks must follow, 1 if the restore is complete, or `INUSE` if permits are held and `FORCE` is not set."},
	}
}

// handleBackup streams a backup as one bulk string, without holding it in memory.
func handleBackup(c *conn, _ []string) (any, error) {
	backups := c.server.cfg.Backups
	if backups == nil {
		return nil, errNoBackups
	}
	leave, ok := c.server.backups.TryEnter(c.client(), 1)
	if !ok {
		return nil, errTooManyBackups
	}
	defer leave()

	// Config.WriteTimeout does not stop a client that reads slowly but steadily.
	timeout := time.AfterFunc(c.server.backupTime, c.socket.Abort)
	defer timeout.Stop()

	c.flush()
	var backup Backup
	var err error
	c.whileConnected(func(ctx context.Context) { backup, err = backups.Backup(ctx) })
	if err != nil {
		return nil, err
	}

	// A bulk string starts with its size, so encode the backup twice.
	size, err := backup.WriteTo(io.Discard)
	if err != nil {
		return nil, fmt.Errorf("encode the backup: %w", err)
	}
	c.out.BulkHeader(size)
	if _, err := backup.WriteTo(replyStream{c}); err != nil {
		c.stream.Abort() // the reply cannot be completed
		c.closing = true
		c.server.warnings.Warn("a backup was not sent completely", "client", c.socket.Address(), "error", err)
		return noReply{}, nil
	}
	c.out.Raw([]byte("\r\n"))

	if o := c.server.cfg.Observer; o != nil {
		o.BackedUp(c.session.Identity(), backup.Summary())
	}
	return noReply{}, nil
}

// replyStream sends part of a reply at once.
type replyStream struct{ conn *conn }

func (s replyStream) Write(data []byte) (int, error) {
	c := s.conn
	c.out.Raw(data)
	c.flush()
	if !c.stream.CanWrite() {
		return 0, c.stream.Err()
	}
	return len(data), nil
}

func handleRestore(c *conn, args []string) (any, error) {
	backups := c.server.cfg.Backups
	if backups == nil {
		return nil, errNoBackups
	}
	if c.session.User().HasGroupRules() {
		return nil, errNeedsAllGroups
	}

	id := args[0]
	data := args[1]
	force := len(args) == 3 && strings.EqualFold(args[2], "FORCE")
	if len(args) > 2 && !force {
		return nil, errSyntax
	}

	// The backend checks these too, but only after they have gone through the log.
	if id == "" || len(id) > semaphore.MaxName {
		return nil, errorf("the ID must have 1 to %d bytes", semaphore.MaxName)
	}
	chunk, err := backupfile.ParseChunk([]byte(data))
	if err != nil {
		return nil, errorf("%v", err)
	}

	done, err := backups.Restore(id, data, force)
	if err != nil {
		return nil, err
	}
	if o := c.server.cfg.Observer; done && o != nil {
		o.Restored(c.session.Identity(), chunk.Summary, force)
	}
	return done, nil
}
