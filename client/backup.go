package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/internal/resp"
)

// backupSilence is how long a server may be silent while it sends a backup. It is longer than other timeouts, because
// the server goes through its whole state before it sends the first byte.
const backupSilence = 30 * time.Second

// ErrInvalidBackup means that a backup is truncated, damaged, or in a format that this release does not know.
var ErrInvalidBackup = backupfile.ErrInvalid

// BackupInfo describes a backup.
type BackupInfo struct {
	Created    time.Time
	Semaphores int64
	Holders    int64
	InUse      int64 // permits
	LastToken  int64 // the highest fencing token at that time
}

func newBackupInfo(s backupfile.Summary) BackupInfo {
	return BackupInfo{
		Created:    time.UnixMilli(s.Created),
		Semaphores: s.Semaphores,
		Holders:    s.Holders,
		InUse:      s.InUse,
		LastToken:  s.LastToken,
	}
}

// VerifyBackup reads a backup and checks its checksums. It returns ErrInvalidBackup or an error of r.
func VerifyBackup(r io.Reader) (BackupInfo, error) {
	summary, err := backupfile.Verify(r)
	if err != nil {
		return BackupInfo{}, err
	}
	return newBackupInfo(summary), nil
}

// Backup writes all semaphores and their holders to w, and verifies the checksums as it goes. The backup has every
// change that was acknowledged before the call. It requires cluster mode.
//
// Backup tries other servers only until it has started to write. After an error, discard what it has written.
func (c *Client) Backup(ctx context.Context, w io.Writer) (BackupInfo, error) {
	var info BackupInfo
	var failure error // a failure after the start, which must not lead to a retry
	download := func(socket *resp.Conn) (any, error) {
		socket.SetDeadline(time.Now().Add(backupSilence))
		body, err := socket.DoStream("SEM.BACKUP")
		if reply, ok := errors.AsType[resp.Error](err); ok {
			return reply, nil
		}
		if err != nil {
			return nil, err
		}
		info, failure = VerifyBackup(io.TeeReader(backupStream{socket, body}, w))
		return nil, nil
	}

	reply, err := c.failover.execSlow(ctx, readOnly, probeReady, download)
	if err != nil {
		return BackupInfo{}, err
	}
	if rejected, ok := reply.(*Error); ok {
		return BackupInfo{}, rejected
	}
	if failure != nil && ctx.Err() != nil {
		return BackupInfo{}, context.Cause(ctx)
	}
	return info, failure
}

// backupStream reads the reply to SEM.BACKUP. If the connection fails, it returns ErrUnavailable.
type backupStream struct {
	socket *resp.Conn
	body   *io.LimitedReader
}

func (s backupStream) Read(p []byte) (int, error) {
	if s.body.N == 0 {
		return 0, io.EOF
	}
	s.socket.SetDeadline(time.Now().Add(backupSilence))
	n, err := s.body.Read(p)
	if err != nil {
		// Do not wrap err, or an EOF would look like the end of the backup.
		return n, fmt.Errorf("%w: the connection failed during the backup: %s", ErrUnavailable, err.Error())
	}
	return n, nil
}

// Restore replaces all semaphores by those of a backup. Holders that are not in the backup lose their permits, and
// waiters queue again. It requires cluster mode, and continues on another server if one fails.
//
// Without force, it returns ErrInUse if any permit is held. It returns ErrInvalidBackup for a damaged backup, and
// ErrOutOfMemory for one that exceeds the server's quota. After any error but ErrUncertain, nothing has changed.
func (c *Client) Restore(ctx context.Context, r io.Reader, force bool) (BackupInfo, error) {
	id := rand.Text()
	var info BackupInfo
	for chunk, err := range backupfile.Chunks(r) {
		if err != nil {
			return BackupInfo{}, err
		}
		args := []any{"SEM.RESTORE", id, string(chunk.Data)}
		if force {
			args = append(args, "FORCE")
		}

		if chunk.Kind == backupfile.Last {
			info = newBackupInfo(chunk.Summary)
			err = c.finishRestore(ctx, args)
		} else {
			// These chunks count as readOnly, because they have no visible effect until the last one has arrived.
			_, err = query[bool](ctx, c, readOnly, args...)
		}
		if err != nil {
			return BackupInfo{}, err
		}
	}
	return info, nil
}

// finishRestore sends the last chunk, which is the only one that can leave the outcome unknown.
func (c *Client) finishRestore(ctx context.Context, args []any) error {
	result, err := c.failover.exec(ctx, ordinary, idempotent, args)
	if err == nil {
		err = decode(result.replies[0], new(bool))
	}
	if err == nil || errors.Is(err, ErrUncertain) {
		return err
	}

	// INUSE shows that the restore was still in progress, so no earlier attempt has completed it. Other replies do not:
	// the cluster remembers only its latest restore.
	earlierAttempt := result.uncertain && !errors.Is(err, ErrInUse)
	interrupted := ctx.Err() != nil || errors.Is(err, ErrClosed)
	if earlierAttempt || interrupted {
		return fmt.Errorf("%w: %s", ErrUncertain, err.Error())
	}
	return err
}
