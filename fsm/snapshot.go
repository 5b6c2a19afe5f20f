package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/tidwall/btree"
)

// The format of a snapshot, in the notation of codec.go:
//
//	snapshotMagic | version u8 | state | CRC-32C u32
//	state: snapshotHeader message | semaphores by ID | absentees, oldest first | the state of a restore, if there is one
//
// A semaphore is a semaphoreHeader message, followed by one message for each of its items. So neither the writer nor
// the reader needs more than one item in memory. Indexes and other derived data are omitted.
const snapshotMagic = "semserver state\n"

// flushSize is the size of the writes of a snapshot.
const flushSize = 64 << 10

// Snapshot is an immutable view of a State. It can be used from another goroutine while the State changes,
// and any number can be open at once.
type Snapshot struct {
	version int
	state   storedState
	records *btree.Map[uint64, *record] // nil after Release
	absent  *btree.Map[uint64, *absentee]

	// These are nil unless a restore is in progress.
	restore  *storedRestore
	restored *Snapshot
}

// Snapshot returns the current state in constant time. It starts a new epoch: records, grants and waiters of
// earlier epochs are copied before they are modified.
func (s *State) Snapshot() *Snapshot {
	s.epoch++
	state := s.storedState
	state.sessions = slices.Clone(s.sessions) // Apply modifies them in place
	state.losses = slices.Clone(s.losses)
	sn := &Snapshot{version: s.version, state: state, records: s.records.Copy(), absent: s.absent.all.Copy()}
	if s.restore != nil {
		sn.restore = new(s.restore.storedRestore)
		sn.restored = s.restore.state.Snapshot()
	}
	return sn
}

// Release drops the snapshot's references to the state. It must not run concurrently with WriteTo.
func (sn *Snapshot) Release() {
	sn.records = nil
	sn.absent = nil
	sn.restored = nil
}

// WriteTo writes the snapshot. The bytes depend only on the applied log. It can be called more than once.
func (sn *Snapshot) WriteTo(w io.Writer) (int64, error) {
	if sn.records == nil {
		return 0, errors.New("fsm: snapshot: released")
	}
	out := &snapshotWriter{w: w, buf: make([]byte, 0, 4<<10)} // enough for a small state
	out.buf = append(out.buf, snapshotMagic...)
	out.buf = append(out.buf, byte(sn.version))
	out.writeState(sn)

	out.flush() // adds the remaining bytes to out.sum
	out.buf = binary.LittleEndian.AppendUint32(out.buf, out.sum)
	out.flush()
	if out.err != nil {
		return out.written, fmt.Errorf("fsm: snapshot: %w", out.err)
	}
	return out.written, nil
}

// snapshotWriter buffers and checksums the output. After an error it writes nothing.
type snapshotWriter struct {
	w       io.Writer
	buf     []byte
	sum     uint32 // checksum of the bytes before buf
	written int64
	err     error

	// These messages are reused. As local variables, each would be allocated on the heap, and a snapshot would leave
	// more garbage than the size of the state.
	header semaphoreHeader
	grant  grantMessage
	group  storedGroup
}

// write adds a message. It returns false after an error, which ends a Scan.
func (out *snapshotWriter) write(m message) bool {
	out.buf = appendMessage(out.buf, m)
	if len(out.buf) >= flushSize {
		out.flush()
	}
	return out.err == nil
}

func (out *snapshotWriter) flush() {
	if out.err == nil {
		n, err := out.w.Write(out.buf)
		out.written += int64(n)
		out.err = err
	}
	out.sum = updateChecksum(out.sum, out.buf)
	out.buf = out.buf[:0]
}

func (out *snapshotWriter) writeState(sn *Snapshot) {
	out.write(&snapshotHeader{storedState: sn.state, semaphores: sn.records.Len(), absentees: sn.absent.Len(), restore: sn.restore})

	sn.records.Scan(func(_ uint64, rec *record) bool {
		out.writeSemaphore(rec)
		return out.err == nil
	})
	sn.absent.Scan(func(_ uint64, a *absentee) bool { return out.write(&a.storedAbsentee) })

	if sn.restored != nil {
		out.writeState(sn.restored)
	}
}

func (out *snapshotWriter) writeSemaphore(rec *record) {
	out.header = headerOf(rec)
	out.write(&out.header)

	if rec.quarantine != nil {
		rec.quarantine.Scan(func(q quarantined) bool { return out.write(&q) })
	}

	rec.grants.all(func(g *grant) bool {
		out.grant = g.message()
		return out.write(&out.grant)
	})

	if rec.queue != nil {
		rec.queue.Scan(func(_ uint64, w *waiter) bool { return out.write(&w.storedWaiter) })
	}

	if sc := rec.scheduler; sc != nil {
		sc.groups.Scan(func(_ uint64, g storedGroup) bool {
			out.group = g
			return out.write(&out.group)
		})
	}
}

func (g *grant) message() grantMessage {
	return grantMessage{storedGrant: g.storedGrant, slots: g.slots(), extraCost: g.cost() - 1}
}

func headerOf(rec *record) semaphoreHeader {
	h := semaphoreHeader{storedSemaphore: rec.storedSemaphore, settings: rec.settings.Value(), grants: rec.grants.len()}
	if rec.quarantine != nil {
		h.quarantined = rec.quarantine.Len()
	}
	if rec.queue != nil {
		h.waiters = rec.queue.Len()
	}
	if sc := rec.scheduler; sc != nil {
		h.scheduler = &schedulerMessage{storedScheduler: sc.storedScheduler, ranking: sc.ranking.storedRanking}
		h.groups = sc.groups.Len()
	}
	return h
}
