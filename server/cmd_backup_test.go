package server

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/internal/limit"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// fakeBackups is its own backup, which consists of one text several times.
type fakeBackups struct {
	text     string
	times    int
	restores atomic.Int64
}

func (b *fakeBackups) Backup(context.Context) (Backup, error) { return b, nil }
func (b *fakeBackups) Summary() backupfile.Summary            { return backupfile.Summary{} }

func (b *fakeBackups) WriteTo(w io.Writer) (written int64, err error) {
	for i := 0; i < b.times && err == nil; i++ {
		var n int
		n, err = io.WriteString(w, b.text)
		written += int64(n)
	}
	return written, err
}

func (b *fakeBackups) Restore(_, _ string, force bool) (bool, error) {
	b.restores.Add(1)
	return force, nil
}

func TestBackupIsAnOrdinaryReply(t *testing.T) {
	r := start(t, func(c *Config) { c.Backups = &fakeBackups{text: "a\r\n", times: 2} })
	r.dial(t).raw(request("PING") + request("SEM.BACKUP") + request("PING")).
		want("+PONG\r\n").want("$6\r\na\r\na\r\n\r\n").want("+PONG\r\n")
}

// startWithHugeBackup starts a server whose backup does not fit into the buffers of a socket.
func startWithHugeBackup(t *testing.T) *testServer {
	return start(t, func(c *Config) {
		c.Backups = &fakeBackups{text: strings.Repeat("x", backupfile.MaxChunk), times: 1 << 14}
		c.WriteTimeout = 0
	})
}

func (r *testServer) awaitNoBackup(t *testing.T) {
	t.Helper()
	testutil.Until(t, "all backups have ended", func() bool {
		_, ok := r.backups.TryEnter(limit.Client{}, maxBackups)
		return ok
	})
}

func TestStalledBackupsAreLimitedInNumber(t *testing.T) {
	r := startWithHugeBackup(t)
	var stalled []*client
	for range maxBackups {
		stalled = append(stalled, r.dial(t).send("SEM.BACKUP").want("$1073741824\r\n"))
	}

	if got := r.dial(t).do("SEM.BACKUP"); !strings.HasPrefix(got, "-BUSY") {
		t.Errorf("got %.40q, want BUSY", got)
	}
	r.dial(t).send("SEM.CREATE k 1").want("+OK\r\n")

	for _, c := range stalled {
		c.Close()
	}
	r.awaitNoBackup(t)
}

func TestSlowBackupIsLimitedInTime(t *testing.T) {
	r := startWithHugeBackup(t)
	r.mu.Lock() // orders this write before the connection's read
	r.backupTime = 50 * time.Millisecond
	r.mu.Unlock()
	r.dial(t).send("SEM.BACKUP")

	testutil.Until(t, "disconnected", func() bool { return r.metric(t, "commands_total sem.backup") == 1 && len(r.allConns()) == 0 })
	r.awaitNoBackup(t)
}

func TestInvalidRestoreDoesNotReachTheLog(t *testing.T) {
	backups := &fakeBackups{}
	c := start(t, func(c *Config) { c.Backups = backups }).dial(t)
	for command, want := range map[string]string{
		"SEM.RESTORE id this-is-not-a-chunk":                  "-ERR not a valid backup: checksum mismatch\r\n",
		"SEM.RESTORE id chunk NOW":                            "-ERR syntax error\r\n",
		"SEM.RESTORE id chunk FORCE FORCE":                    "-ERR syntax error\r\n",
		"SEM.RESTORE " + strings.Repeat("x", 1025) + " chunk": "-ERR the ID must have 1 to 1024 bytes\r\n",
	} {
		c.send(command).want(want)
	}
	c.raw("*3\r\n$11\r\nSEM.RESTORE\r\n$0\r\n\r\n$5\r\nchunk\r\n").want("-ERR the ID must have 1 to 1024 bytes\r\n")
	if got := backups.restores.Load(); got > 0 {
		t.Errorf("the backend got %d chunks", got)
	}
}

func TestBackupsNeedAccessToAllKeys(t *testing.T) {
	_, users := withUsers(t, `user tenant on >sesame ~team-* +@semaphore
user reader on >sesame %R~* ~team-* +@semaphore
user group on >sesame ~* %G~team +@admin
user admin on >sesame ~* +@admin`)
	r := start(t, users, func(c *Config) { c.Backups = &fakeBackups{text: "a", times: 1} })

	denied := "-NOPERM this command concerns all semaphores, but the user may access only some; add ~*\r\n"
	const backup = "$1\r\na\r\n"
	const reachedHandler = "-ERR syntax error\r\n"
	r.login(t, "tenant").send("SEM.BACKUP").want(denied).send("SEM.RESTORE id chunk NOW").want(denied)
	r.login(t, "reader").send("SEM.BACKUP").want(backup).send("SEM.RESTORE id chunk NOW").want(denied)
	r.login(t, "group").send("SEM.RESTORE id chunk NOW").want("-" + errNeedsAllGroups.Error() + "\r\n")
	r.login(t, "admin").send("SEM.BACKUP").want(backup).send("SEM.RESTORE id chunk NOW").want(reachedHandler)
}

func TestBackupsNeedClusterMode(t *testing.T) {
	c := start(t).dial(t)
	for _, command := range []string{"SEM.BACKUP", "SEM.RESTORE id chunk"} {
		if got := c.do(command); !strings.Contains(got, "back up Redis") || !strings.Contains(got, "semctl export") {
			t.Errorf("%s: got %q, want advice for Redis mode", command, got)
		}
	}
}
