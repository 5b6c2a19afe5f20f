package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

const testTerm = 7

// node is a State under test, with the log that it has applied.
type node struct {
	t       testing.TB
	s       *State
	limits  semaphore.Limits
	wall    int64
	last    semaphore.Ticket // of the last request
	process uint64           // sends the requests
	log     [][]byte
	events  []Event // of the latest entry

	shortIdle bool // Result.ShortIdle of the latest entry
}

func newNode(t testing.TB) *node {
	t.Helper()
	return &node{t: t, s: New(), limits: semaphore.DefaultLimits(), process: 1}
}

func wantAll(uint64) bool { return true }

// apply applies an entry and checks the invariants. It then overwrites the entry's bytes, to detect
// references to them in the state or the result.
func (n *node) apply(data []byte) Result {
	n.t.Helper()
	n.log = append(n.log, data)
	read := bytes.Clone(data)
	out, err := n.s.Apply(read, testTerm, wantAll)
	for i := range read {
		read[i] ^= 0xff
	}
	if err != nil {
		n.t.Fatalf("apply: %v", err)
	}
	if err := n.s.check(); err != nil {
		n.t.Fatalf("check: %v", err)
	}
	n.events = out.Events
	n.shortIdle = out.ShortIdle
	return out
}

// at applies one entry with a clock in milliseconds, and returns the replies.
func (n *node) at(ms int64, requests ...semaphore.Request) []semaphore.Reply {
	n.t.Helper()
	e, first := NewEntry(NewestVersion, testTerm), nextNumber(n.s, n.process)
	e.Connect(nodeOf(n.process), n.process, testGrace)
	e.Add(batchOf(n.process, first, n.limits, requests...))
	n.last = semaphore.Ticket{Process: n.process, Number: first + uint64(len(requests)) - 1}
	return n.apply(e.Seal(Time(ms*1000), n.wall)).Batches[0].Replies
}

// disconnect declares a process lost.
func (n *node) disconnect(ms int64, process uint64, grace time.Duration) {
	n.t.Helper()
	b := NewEntry(NewestVersion, testTerm)
	b.Disconnect(process, grace)
	n.apply(b.Seal(Time(ms*1000), n.wall))
}

// one returns the value of the only reply, which must not be an error.
func (n *node) one(replies []semaphore.Reply) any {
	n.t.Helper()
	if len(replies) != 1 || replies[0].Err != nil {
		n.t.Fatalf("got %+v, want one value", replies)
	}
	return replies[0].Value
}

// grant returns the grant in the only reply.
func (n *node) grant(replies []semaphore.Reply) *semaphore.Grant {
	n.t.Helper()
	g, ok := n.one(replies).(*semaphore.Grant)
	if !ok {
		n.t.Fatalf("got %+v, want a grant", replies)
	}
	return g
}

func (n *node) info(ms int64, key string) *semaphore.Info {
	n.t.Helper()
	return n.one(n.at(ms, semaphore.Inspect{Key: key})).(*semaphore.Info)
}

func snapshotOf(t fataler, s *State) []byte {
	t.Helper()
	var b bytes.Buffer
	sn := s.Snapshot()
	defer sn.Release()
	if _, err := sn.WriteTo(&b); err != nil {
		t.Fatalf("snapshot: %v", err)
	}
	return b.Bytes()
}

func mustReadSnapshot(t fataler, data []byte) *State {
	t.Helper()
	s, err := ReadSnapshot(bytes.NewReader(data))
	if err != nil {
		t.Fatalf("read snapshot: %v", err)
	}
	if err := s.check(); err != nil {
		t.Fatalf("check after reading a snapshot: %v", err)
	}
	return s
}

func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func withWorkLimits(s *State, b workLimits) *State {
	s.workLimits = b
	return s
}

// drawWorkLimits often returns limits so small that every kind of backlog occurs.
func drawWorkLimits(g *generator) workLimits {
	return pick(g, workLimits{sweep: 1}, workLimits{sweep: 2, eachRequest: 1}, workLimits{requests: 3}, defaultWorkLimits())
}

const testGrace = 30 * time.Millisecond

// fataler is a testing.TB or a *rapid.T.
type fataler interface {
	Helper()
	Fatalf(format string, args ...any)
}

func nodeOf(process uint64) string { return fmt.Sprint("n", process) }

// nextNumber returns the number of a process's next request.
func nextNumber(s *State, process uint64) uint64 {
	session, _ := s.Session(process)
	return max(1, session.Next)
}

func batchOf(process, first uint64, limits semaphore.Limits, requests ...semaphore.Request) []byte {
	var data []byte
	for _, q := range requests {
		data = AppendRequest(data, q)
	}
	return append(AppendBatch(nil, BatchHeader{process, first, len(requests)}, limits, len(data)), data...)
}

// entryOf returns an entry with the first batch of process 1.
func entryOf(clock Time, requests ...semaphore.Request) []byte {
	e := NewEntry(NewestVersion, testTerm)
	e.Add(batchOf(1, 1, semaphore.DefaultLimits(), requests...))
	return e.Seal(clock, 0)
}

// rewind resets the session of process 1, so that s accepts another entry from entryOf.
func rewind(s *State) *State {
	s.sessions = append(s.sessions[:0], session{Session: Session{"n1", 1, 1}, grace: testGrace})
	return s
}

func mustApply(t fataler, s *State, entry []byte, wanted func(uint64) bool) Result {
	result, err := s.Apply(entry, testTerm, wanted)
	if err != nil {
		t.Helper()
		t.Fatalf("apply: %v", err)
	}
	return result
}

// applyAll applies requests in entries of 512, without replies or checks.
func applyAll(t fataler, s *State, clock Time, requests ...semaphore.Request) {
	for chunk := range slices.Chunk(requests, 512) {
		mustApply(t, rewind(s), entryOf(clock, chunk...), nil)
	}
}

func acquire(holder string, permits int64, lease, wait time.Duration) semaphore.Acquire {
	return semaphore.Acquire{Key: "k", Holder: holder, Permits: permits, Lease: lease, Wait: wait}
}

func release(holder string) semaphore.Release { return semaphore.Release{Key: "k", Holder: holder} }

func wantNumber(t *testing.T, replies []semaphore.Reply, want semaphore.Number) {
	t.Helper()
	if len(replies) != 1 || replies[0].Err != nil || replies[0].Value != want {
		t.Fatalf("got %+v, want %d", replies, want)
	}
}

// refusedForCapacity is the reply to an Acquire for which too few permits are free.
var refusedForCapacity = semaphore.Reply{WaitReason: semaphore.WaitCapacity}

func wantNil(t *testing.T, replies []semaphore.Reply) {
	t.Helper()
	if len(replies) != 1 || (replies[0] != semaphore.Reply{} && replies[0] != refusedForCapacity) {
		t.Fatalf("got %+v, want nil", replies)
	}
}

func wantCode(t *testing.T, replies []semaphore.Reply, want semaphore.Code) {
	t.Helper()
	if len(replies) != 1 || !errors.Is(replies[0].Err, &semaphore.Error{Code: want}) {
		t.Fatalf("got %+v, want code %s", replies, want)
	}
}

func wantQueued(t *testing.T, replies []semaphore.Reply) {
	t.Helper()
	if len(replies) != 1 || replies[0].Value != (Queued{}) {
		t.Fatalf("got %+v, want Queued", replies)
	}
}

// granted returns the holders granted by events, and fails on any other event.
func (n *node) granted() (holders []string) {
	n.t.Helper()
	for _, e := range n.events {
		g, ok := e.Reply.Value.(*semaphore.Grant)
		if !ok {
			n.t.Fatalf("got event %+v, want only grants", e)
		}
		holders = append(holders, g.Holder)
	}
	return holders
}

// withHolders returns a state whose semaphore "k" has the given number of holders.
func withHolders(t testing.TB, holders int, lease time.Duration) *State {
	t.Helper()
	s := New()
	applyAll(t, s, 0, semaphore.Create{Key: "k", Capacity: semaphore.MaxCapacity})
	var all []semaphore.Request
	for i := range holders {
		all = append(all, semaphore.Acquire{Key: "k", Holder: fmt.Sprintf("holder-%09d", i), Label: "client-of-16-byt", Permits: 1, Lease: lease})
	}
	applyAll(t, s, 0, all...)
	return s
}

// allocated returns how many bytes f allocates.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func sameReply(a, b semaphore.Reply) bool {
	if a.Err != nil || b.Err != nil {
		return a.Value == nil && b.Value == nil && errors.Is(a.Err, b.Err)
	}
	return a.RetryAfter == b.RetryAfter && a.WaitReason == b.WaitReason && a.LeaseReason == b.LeaseReason &&
		reflect.DeepEqual(a.Value, b.Value)
}

func sameEvents(a, b []Event) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Ticket != b[i].Ticket || !sameReply(a[i].Reply, b[i].Reply) {
			return false
		}
	}
	return true
}

func show(r semaphore.Reply) string {
	if r.RetryAfter != 0 {
		return fmt.Sprint("nil, retry after ", r.RetryAfter)
	}
	if r.Value == nil && r.Err == nil {
		return "nil"
	}
	if r.Err != nil {
		return r.Err.Error()
	}
	return fmt.Sprintf("%+v", reflect.Indirect(reflect.ValueOf(r.Value)))
}
