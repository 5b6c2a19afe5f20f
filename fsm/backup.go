package fsm

import (
	"io"
	"time"

	"github.com/semserver/semserver/internal/backupfile"
)

// Backup is the part of a snapshot that makes sense in another cluster, or at another time: the semaphores with their
// groups, quarantines and grants. Waiters, sessions and nodes are left out. restorebackup.go reads it.
type Backup struct {
	snapshot *Snapshot
	created  time.Time
}

// Backup returns the snapshot as a backup that was taken at the given time.
func (sn *Snapshot) Backup(created time.Time) *Backup { return &Backup{snapshot: sn, created: created} }

// Summary describes the backup in constant time.
func (b *Backup) Summary() backupfile.Summary {
	state := &b.snapshot.state
	return backupfile.Summary{
		Version:    int64(b.snapshot.version),
		Created:    b.created.UnixMilli(),
		Clock:      int64(state.now),
		LastToken:  state.lastToken,
		TokenLead:  state.tokenLead,
		Semaphores: state.stats.Semaphores,
		Holders:    state.stats.Holders,
		InUse:      state.stats.InUse,
	}
}

// WriteTo writes the backup in the format of package backupfile. Each item is a backupItem message. Every call writes
// the same bytes.
func (b *Backup) WriteTo(w io.Writer) (int64, error) {
	out := &backupWriter{file: backupfile.NewWriter(w, b.Summary())}
	b.snapshot.records.Scan(func(_ uint64, rec *record) bool { return out.addSemaphore(rec) })
	return out.file.Finish()
}

// backupWriter encodes items. Its methods return false after an error, which ends a Scan.
type backupWriter struct {
	file *backupfile.Writer
	// item and buf are reused, so that an item needs no allocation.
	item backupItem
	buf  []byte
}

func (out *backupWriter) add(item backupItem) bool {
	out.item = item
	out.buf = appendMessage(out.buf[:0], &out.item)
	return out.file.Add(out.buf)
}

func (out *backupWriter) addSemaphore(rec *record) bool {
	if !out.add(backupItem{semaphore: new(headerOf(rec))}) {
		return false
	}
	if sc := rec.scheduler; sc != nil {
		sc.groups.Scan(func(_ uint64, g storedGroup) bool { return out.add(backupItem{group: &g}) })
	}
	if rec.quarantine != nil {
		rec.quarantine.Scan(func(q quarantined) bool { return out.add(backupItem{quarantined: &q}) })
	}

	var item grantMessage // outside the loop, to be allocated once
	rec.grants.all(func(g *grant) bool {
		item = g.message()
		return out.add(backupItem{grant: &item})
	})
	return true
}
