package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"regexp"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/internal/resp"
)

// backupSilence is how long a server may be silent while it sends a backup. It is longer than other timeouts, because
// the server goes through its whole state before it sends the first byte.
const backupSilence = 30 * time.Second

// chunkTimeout is how long a server may take to accept one chunk of a restore. It outlasts an election.
const chunkTimeout = 6 * time.Second

// Backup writes all semaphores and their holders to w, and verifies the checksums as it goes. The backup has every
// change that was acknowledged before the call. It requires cluster mode.
//
// Backup tries other servers only until it has started to write. After an error, discard what it has written.
func Backup(ctx context.Context, c *client.Client, w io.Writer) (backupfile.Summary, error) {
	return backup(ctx, c, w, func(*resp.Conn) error { return nil })
}

// BackupWithCluster is like [Backup], but also returns the ID of the cluster that the backup comes from. For a node that
// has never had peers, that is the node's ID. A server that starts without its data therefore has a new one.
//
// The ID is empty if the user may not run INFO.
func BackupWithCluster(ctx context.Context, c *client.Client, w io.Writer) (_ backupfile.Summary, cluster string, _ error) {
	// Ask on the connection of the backup. After a loss of data, another one could lead to another cluster.
	summary, err := backup(ctx, c, w, func(socket *resp.Conn) error {
		fields, err := readInfo(socket, "raft")
		cluster = cmp.Or(fields["raft_cluster_id"], fields["raft_node_id"])
		return err
	})
	if err == nil && cluster != "" && !clusterIDSyntax.MatchString(cluster) {
		return backupfile.Summary{}, "", unexpectedReply(cluster)
	}
	return summary, cluster, err
}

// clusterIDSyntax admits only IDs that are safe to use in a file name.
var clusterIDSyntax = regexp.MustCompile(`^[0-9a-f]{16}$`)

// backup implements Backup. It calls prepare on each connection before it asks for the backup.
func backup(ctx context.Context, c *client.Client, w io.Writer, prepare func(*resp.Conn) error) (backupfile.Summary, error) {
	var summary backupfile.Summary
	var failure error // a failure after the start, which must not lead to a retry
	download := func(conn net.Conn) error {
		conn.SetDeadline(time.Now().Add(backupSilence))
		socket := resp.NewConn(conn)
		if err := prepare(socket); err != nil {
			return err
		}

		body, err := socket.DoStream("SEM.BACKUP")
		if reply, ok := errors.AsType[resp.Error](err); ok {
			return replyError(reply)
		}
		if err != nil {
			return err
		}
		summary, failure = backupfile.Verify(io.TeeReader(backupStream{conn, body}, w))
		return nil
	}

	if err := c.WithConn(ctx, client.ConnOptions{Repeat: true}, download); err != nil {
		return backupfile.Summary{}, err
	}
	if failure != nil && ctx.Err() != nil {
		return backupfile.Summary{}, context.Cause(ctx)
	}
	return summary, failure
}

// backupStream reads the reply to SEM.BACKUP. If the connection fails, it returns ErrUnavailable.
type backupStream struct {
	conn net.Conn
	body *io.LimitedReader
}

func (s backupStream) Read(p []byte) (int, error) {
	if s.body.N == 0 {
		return 0, io.EOF
	}
	s.conn.SetDeadline(time.Now().Add(backupSilence))
	n, err := s.body.Read(p)
	if err != nil {
		// Do not wrap err, or an EOF would look like the end of the backup.
		return n, fmt.Errorf("%w: the connection failed during the backup: %s", client.ErrUnavailable, err.Error())
	}
	return n, nil
}

// Restore replaces all semaphores by those of a backup. Holders that are not in the backup lose their permits, and
// waiters queue again. It requires cluster mode, and continues on another server if one fails.
//
// Without force, it returns ErrInUse if any permit is held. It returns backupfile.ErrInvalid for a damaged backup, and
// ErrOutOfMemory for one that exceeds the server's quota. After any error but ErrUncertain, nothing has changed.
func Restore(ctx context.Context, c *client.Client, r io.Reader, force bool) (backupfile.Summary, error) {
	next, stop := iter.Pull2(backupfile.Chunks(r))
	defer stop()
	u := &upload{id: rand.Text(), force: force, next: next}
	u.advance()

	// These chunks are safe to repeat, and have no visible effect until the last one has arrived.
	for !u.atEnd() {
		before := u.accepted
		err := c.WithConn(ctx, client.ConnOptions{Repeat: true}, u.sendAllButLast)
		if errors.Is(err, client.ErrUnavailable) && u.accepted > before {
			continue // the upload itself may have used up the time for retries
		}
		if err != nil {
			return backupfile.Summary{}, err
		}
	}
	if u.readErr != nil {
		return backupfile.Summary{}, u.readErr
	}

	if err := u.finish(ctx, c); err != nil {
		return backupfile.Summary{}, err
	}
	return u.chunk.Summary, nil
}

// upload is the progress of a restore. It outlasts a connection.
type upload struct {
	id    string
	force bool
	next  func() (backupfile.Chunk, error, bool)

	accepted int              // chunks that a server has confirmed
	chunk    backupfile.Chunk // the one after those; undefined if readErr is set
	readErr  error
}

// advance reads the next chunk. There always is a chunk or an error until atEnd.
func (u *upload) advance() { u.chunk, u.readErr, _ = u.next() }

func (u *upload) atEnd() bool { return u.readErr != nil || u.chunk.Kind == backupfile.Last }

// command returns the command that sends the current chunk.
func (u *upload) command() []any {
	args := []any{"SEM.RESTORE", u.id, string(u.chunk.Data)}
	if u.force {
		args = append(args, "FORCE")
	}
	return args
}

func (u *upload) sendAllButLast(conn net.Conn) error {
	socket := resp.NewConn(conn)
	for !u.atEnd() {
		conn.SetDeadline(time.Now().Add(chunkTimeout))
		if _, err := do(socket, u.command()...); err != nil {
			return err
		}
		u.accepted++
		u.advance()
	}
	return nil
}

// finish sends the last chunk, which is the only one that can leave the outcome unknown.
func (u *upload) finish(ctx context.Context, c *client.Client) error {
	// The chunk is safe to repeat too. The first call forbids that only to learn whether an attempt may have been applied.
	_, err := query[int64](ctx, c, client.ConnOptions{}, u.command()...)
	uncertain := errors.Is(err, client.ErrUncertain)
	if uncertain {
		_, err = query[int64](ctx, c, client.ConnOptions{Repeat: true}, u.command()...)
	}

	// INUSE shows that the restore was still in progress, so no earlier attempt has completed it. Other replies do not:
	// the cluster remembers only its latest restore.
	if err == nil || errors.Is(err, client.ErrInUse) {
		return err
	}

	interrupted := ctx.Err() != nil || errors.Is(err, client.ErrClosed)
	if uncertain || interrupted {
		return fmt.Errorf("%w: %s", client.ErrUncertain, err.Error())
	}
	return err
}
