package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// CancelWait makes one request leave the line; its waiter is answered with no permit. A node sends it for
// a client that is gone. It is answered 1, or 0 where that ticket does not stand there.
type CancelWait struct {
	Key, Holder string
	Ticket      semaphore.Ticket
}

// Revoke undoes a grant that never reached its client. The reply is 1, or 0 if the grant has ended or the
// holder has replayed or renewed it.
type Revoke struct {
	Key, Holder string
	Ticket      semaphore.Ticket // of the Acquire
}

// Resume continues a wait after its process was declared lost but turned out to be alive. The wait keeps its
// ticket, so Resume is idempotent. Wait is the time that remains.
//
// The reply is Queued, the grant that was made in the meantime, or SUPERSEDED if the holder has sent a newer
// request. If the holder neither waits nor holds, the reply is nil after the wait is over and UNCERTAIN before,
// except that a request with a generated holder ID starts again.
type Resume struct {
	semaphore.Acquire
	Ticket semaphore.Ticket // of the Acquire
}

// Noop does nothing and has a nil reply. A node resends an abandoned request as a Noop under the same number.
// Once that is applied, the original has either been executed or never will be.
type Noop struct{}

// Semaphore returns "".
func (Noop) Semaphore() string { return "" }

// Semaphore returns the key.
func (r CancelWait) Semaphore() string { return r.Key }

// Semaphore returns the key.
func (r Revoke) Semaphore() string { return r.Key }

// The kinds of requests, as encoded. A kind is never given another meaning.
const (
	kindCreate     = 1
	kindAcquire    = 2
	kindRelease    = 3
	kindRenew      = 4
	kindCancel     = 5
	kindCheck      = 6
	kindReconcile  = 7
	kindResize     = 8
	kindInspect    = 9
	kindHolders    = 10
	kindWaiters    = 11
	kindScan       = 12
	kindDelete     = 13
	kindCancelWait = 14
	kindRevoke     = 15
	kindResume     = 16
	kindNoop       = 17
)

// The flags of a request, and the settings that are given.
const (
	flagGeneratedHolder = 1
	flagCreate          = 2
	flagNewToken        = 4

	hasLease      = 1
	hasMaxLease   = 2
	hasMaxHold    = 4
	hasQuarantine = 8
	hasIdle       = 16
)

// AppendRequest appends the encoding of one request: its kind (u8) and its fields in the order in
// which package semaphore declares them, truths gathered in one byte of flags behind the texts. It
// may be called from any goroutine. A request of an unknown type is a bug of the caller: it panics.
func AppendRequest(dst []byte, r semaphore.Request) []byte {
	switch r := r.(type) {
	case semaphore.Acquire:
		return appendAcquire(append(dst, kindAcquire), &r)
	case semaphore.Release:
		dst = appendText(appendText(append(dst, kindRelease), r.Key), r.Holder)
		return binary.AppendVarint(dst, r.Token)
	case semaphore.Renew:
		dst = appendText(appendText(append(dst, kindRenew), r.Key), r.Holder)
		return binary.AppendVarint(binary.AppendVarint(dst, int64(r.Lease)), r.Token)
	case semaphore.Cancel:
		return appendText(appendText(append(dst, kindCancel), r.Key), r.Holder)
	case semaphore.Check:
		dst = appendText(appendText(append(dst, kindCheck), r.Key), r.Holder)
		return binary.AppendVarint(dst, r.Token)
	case CancelWait:
		dst = appendText(appendText(append(dst, kindCancelWait), r.Key), r.Holder)
		return appendTicket(dst, r.Ticket)
	case Revoke:
		dst = appendText(appendText(append(dst, kindRevoke), r.Key), r.Holder)
		return appendTicket(dst, r.Ticket)
	case Noop:
		return append(dst, kindNoop)
	case Resume:
		return appendTicket(appendAcquire(append(dst, kindResume), &r.Acquire), r.Ticket)
	}
	return appendAdminRequest(dst, r)
}

// appendAdminRequest appends the requests of operators: what makes, changes, lists and removes semaphores.
func appendAdminRequest(dst []byte, r semaphore.Request) []byte {
	switch r := r.(type) {
	case semaphore.Create:
		dst = binary.AppendVarint(appendText(append(dst, kindCreate), r.Key), r.Capacity)
		dst = appendSettings(dst, r.Settings)
		return appendBool(binary.AppendVarint(dst, r.MinToken), r.IfAbsent)
	case semaphore.Resize:
		dst = binary.AppendVarint(appendText(append(dst, kindResize), r.Key), r.Capacity)
		return appendSettings(dst, r.Settings)
	case semaphore.Reconcile:
		dst = appendBool(appendText(append(dst, kindReconcile), r.Key), r.Adopt)
		return binary.AppendVarint(dst, r.Capacity)
	case semaphore.Delete:
		return appendBool(appendText(append(dst, kindDelete), r.Key), r.Force)
	case semaphore.Inspect:
		return appendText(append(dst, kindInspect), r.Key)
	case semaphore.Holders:
		return appendPage(appendText(append(dst, kindHolders), r.Key), r.Cursor, r.Count)
	case semaphore.Waiters:
		return appendPage(appendText(append(dst, kindWaiters), r.Key), r.Cursor, r.Count)
	case semaphore.Scan:
		return appendPage(append(dst, kindScan), r.Cursor, r.Count)
	}
	panic(fmt.Sprintf("fsm: request of unknown type %T", r))
}

func appendAcquire(dst []byte, r *semaphore.Acquire) []byte {
	dst = appendText(appendText(dst, r.Key), r.Holder)
	dst = appendText(dst, r.Label)
	var flags byte
	if r.GeneratedHolder {
		flags |= flagGeneratedHolder
	}
	if r.Create {
		flags |= flagCreate
	}
	if r.NewToken {
		flags |= flagNewToken
	}
	dst = append(dst, flags)
	dst = binary.AppendVarint(dst, r.Permits)
	dst = binary.AppendVarint(dst, int64(r.Lease))
	dst = binary.AppendVarint(dst, int64(r.Wait))
	return binary.AppendVarint(dst, r.Capacity)
}

func appendText(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func appendTicket(dst []byte, t semaphore.Ticket) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, t.Process), t.Number)
}

func appendPage(dst []byte, cursor uint64, count int) []byte {
	return binary.AppendVarint(binary.AppendUvarint(dst, cursor), int64(count))
}

// settingFlags pairs the settings with their flags, in the order of their encoding.
func settingFlags(s *semaphore.Settings) [5]struct {
	setting *semaphore.OptionalDuration
	flag    byte
} {
	return [...]struct {
		setting *semaphore.OptionalDuration
		flag    byte
	}{
		{&s.Lease, hasLease},
		{&s.MaxLease, hasMaxLease},
		{&s.MaxHold, hasMaxHold},
		{&s.Quarantine, hasQuarantine},
		{&s.Idle, hasIdle},
	}
}

// appendSettings appends which settings are given (u8), and those.
func appendSettings(dst []byte, s semaphore.Settings) []byte {
	flags := len(dst)
	dst = append(dst, 0)
	for _, one := range settingFlags(&s) {
		if one.setting.Set {
			dst[flags] |= one.flag
			dst = binary.AppendVarint(dst, int64(one.setting.Value))
		}
	}
	return dst
}
