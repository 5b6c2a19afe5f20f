package fsm

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"
)

// The format of a log entry, in the notation of codec.go:
//
//	entry:          version u8 | kind u8 | term u64 | clock u64 | wall u64 | size of batches u32 |
//	                batches | session changes | CRC-32C u32
//	session change: connect bool | node text | process u64 | grace svar
//
// A term start has no clocks, no batches and one session change.
const (
	entryTermStart = 1
	entryRequests  = 2

	termOffset      = 2
	clockOffset     = 10
	wallOffset      = 18
	sizeOffset      = 26
	entryHeaderSize = 30
)

// Entry builds a log entry. It is not safe for concurrent use.
//
// Connect and Disconnect take effect in the order of the calls, and before all batches.
type Entry struct {
	data    []byte
	changes []byte
}

// NewEntry starts an entry for the leader of a Raft term. All nodes must implement the version.
func NewEntry(version int, term uint64) *Entry {
	data := make([]byte, entryHeaderSize, entryHeaderSize+checksumSize)
	data[0], data[1] = byte(version), entryRequests
	binary.LittleEndian.PutUint64(data[termOffset:], term)
	return &Entry{data: data}
}

// Connect opens a session for a node's process, unless the process has one or the node was removed. It replaces
// the session of the node's previous process, and disconnects that process with the given grace period. The same
// grace period applies if the node is removed later.
func (e *Entry) Connect(node string, process uint64, grace time.Duration) {
	e.change(sessionChange{true, node, process, grace})
}

// Disconnect declares a process lost. Its waiters keep their positions for the grace period. Its session
// stays, because the process may be alive and resend its batches.
func (e *Entry) Disconnect(process uint64, grace time.Duration) {
	e.change(sessionChange{false, "", process, grace})
}

type sessionChange struct {
	connect bool
	node    string
	process uint64
	grace   time.Duration
}

func (e *Entry) change(c sessionChange) {
	e.changes = appendText(appendBool(e.changes, c.connect), c.node)
	e.changes = binary.LittleEndian.AppendUint64(e.changes, c.process)
	e.changes = binary.AppendVarint(e.changes, int64(c.grace))
}

// Grow reserves space for size bytes of batches.
func (e *Entry) Grow(size int) { e.data = slices.Grow(e.data, size+checksumSize) }

// Add appends an encoded batch. A batch from another node must have passed CheckBatch.
func (e *Entry) Add(batch []byte) { e.data = append(e.data, batch...) }

// Seal sets the cluster clock and the wall clock (Unix microseconds) and returns the encoded entry. The Entry
// must not be used afterwards.
func (e *Entry) Seal(clock Time, wall int64) []byte {
	binary.LittleEndian.PutUint64(e.data[clockOffset:], uint64(clock))
	binary.LittleEndian.PutUint64(e.data[wallOffset:], uint64(wall))
	binary.LittleEndian.PutUint32(e.data[sizeOffset:], uint32(len(e.data)-entryHeaderSize))
	return appendChecksum(append(e.data, e.changes...))
}

// TermStart is a leader's first command, repeated after any failed entry. It connects the leader's process like
// Entry.Connect, and does not advance the clock.
type TermStart struct {
	Version int
	Term    uint64
	Node    string
	Process uint64
	Grace   time.Duration
}

// EncodeTermStart returns the encoded entry.
func EncodeTermStart(t TermStart) []byte {
	e := NewEntry(t.Version, t.Term)
	e.data[1] = entryTermStart
	e.Connect(t.Node, t.Process, t.Grace)
	return e.Seal(0, 0)
}

// decodedEntry is an entry that is decoded except for its batches.
type decodedEntry struct {
	version int
	term    uint64
	start   *TermStart // if set, the fields below are unused
	clock   Time
	wall    int64
	changes []sessionChange
	batches reader
}

func decodeEntry(data []byte) (e decodedEntry, err error) {
	if len(data) <= checksumSize {
		return e, errTruncated
	}
	body := data[:len(data)-checksumSize]
	if binary.LittleEndian.Uint32(data[len(body):]) != updateChecksum(0, body) {
		return e, errChecksum
	}
	r := reader{rest: alias(body)}
	e.version = int(r.byte())
	if err := checkVersion(e.version); err != nil {
		return e, err
	}
	kind := r.byte()
	e.term, e.clock, e.wall = r.u64(), Time(r.u64()), int64(r.u64())
	e.batches.rest = r.take(int(r.u32()))
	for len(r.rest) > 0 {
		e.changes = append(e.changes, sessionChange{r.bool(), strings.Clone(r.text()), r.u64(), r.duration()})
	}
	if kind == entryTermStart && len(e.changes) == 1 {
		c := e.changes[0]
		e.start = &TermStart{e.version, e.term, c.node, c.process, c.grace}
	} else if kind != entryRequests {
		r.fail("unknown kind of entry")
	}
	return e, r.err
}
