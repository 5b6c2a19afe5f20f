package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// CancelWait is a semaphore.Cancel that removes only the waiter with the given ticket. A node sends it when
// the client is gone. The reply is 1, or 0 if there is no such waiter.
type CancelWait struct {
	Key, Holder  string
	Ticket       semaphore.Ticket
	KeepPosition bool // see semaphore.Waiting.HangUp
}

// Revoke undoes a grant that never reached its client. The reply is 1, or 0 if the grant has ended or the
// holder has replayed or renewed it.
type Revoke struct {
	Key, Holder string
	Ticket      semaphore.Ticket // of the Acquire
	Arrival     uint64           // the Grant.Arrival to keep for the holder, or 0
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

// The encoded kinds of requests. Never reuse a number.
const (
	kindCreate         = 1
	kindAcquire        = 2
	kindRelease        = 3
	kindRenew          = 4
	kindCancel         = 5
	kindCheck          = 6
	kindReconcile      = 7
	kindResize         = 8
	kindInspect        = 9
	kindHolders        = 10
	kindWaiters        = 11
	kindScan           = 12
	kindDelete         = 13
	kindCancelWait     = 14
	kindRevoke         = 15
	kindResume         = 16
	kindNoop           = 17
	kindPosition       = 18
	kindCancelWaitKeep = 19 // with KeepPosition
	kindRevokeKeep     = 20 // with an Arrival
	kindSetGroup       = 21
	kindGroups         = 22
	kindPause          = 23
	kindReleaseOwned   = 24 // with an Owner
	kindCancelOwned    = 25 // with an Owner
)

// The flags of an encoded Acquire.
const (
	flagGeneratedHolder = 1
	flagCreate          = 2
	flagNewToken        = 4
	flagDefaultCapacity = 8
	flagQueueOptions    = 16 // Group, Priority and MaxWaiters follow
	flagOwner           = 32 // Owner follows
)

// AppendRequest appends the encoding of a request: its kind (u8), then its fields. It panics for an unknown
// type.
func AppendRequest(dst []byte, r semaphore.Request) []byte {
	switch r := r.(type) {
	case semaphore.Acquire:
		return appendAcquire(append(dst, kindAcquire), &r)
	case semaphore.Release:
		if r.Owner != "" {
			dst = appendText(appendText(append(dst, kindReleaseOwned), r.Key), r.Holder)
			return appendText(binary.AppendVarint(dst, r.Token), r.Owner)
		}
		dst = appendText(appendText(append(dst, kindRelease), r.Key), r.Holder)
		return binary.AppendVarint(dst, r.Token)
	case semaphore.Renew:
		dst = appendText(appendText(append(dst, kindRenew), r.Key), r.Holder)
		return binary.AppendVarint(binary.AppendVarint(dst, int64(r.Lease)), r.Token)
	case semaphore.Cancel:
		if r.Owner != "" {
			dst = appendText(appendText(append(dst, kindCancelOwned), r.Key), r.Holder)
			return appendText(dst, r.Owner)
		}
		return appendText(appendText(append(dst, kindCancel), r.Key), r.Holder)
	case semaphore.Check:
		dst = appendText(appendText(append(dst, kindCheck), r.Key), r.Holder)
		return binary.AppendVarint(dst, r.Token)
	case CancelWait:
		if r.KeepPosition {
			return appendTarget(append(dst, kindCancelWaitKeep), r.Key, r.Holder, r.Ticket)
		}
		return appendTarget(append(dst, kindCancelWait), r.Key, r.Holder, r.Ticket)
	case Revoke:
		if r.Arrival != 0 {
			return binary.AppendUvarint(appendTarget(append(dst, kindRevokeKeep), r.Key, r.Holder, r.Ticket), r.Arrival)
		}
		return appendTarget(append(dst, kindRevoke), r.Key, r.Holder, r.Ticket)
	case semaphore.Position:
		return appendText(appendText(append(dst, kindPosition), r.Key), r.Holder)
	case Noop:
		return append(dst, kindNoop)
	case Resume:
		return appendTicket(appendAcquire(append(dst, kindResume), &r.Acquire), r.Ticket)
	}
	return appendAdminRequest(dst, r)
}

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
	case semaphore.Groups:
		return appendPage(appendText(append(dst, kindGroups), r.Key), r.Cursor, r.Count)
	case semaphore.SetGroup:
		dst = appendBool(appendText(appendText(append(dst, kindSetGroup), r.Key), r.Group), r.Reset)
		return appendOptionalInt(appendOptionalInt(dst, r.Limit), r.Weight)
	case semaphore.Pause:
		return binary.AppendVarint(appendText(append(dst, kindPause), r.Key), int64(r.Duration))
	case semaphore.Scan:
		return appendPage(append(dst, kindScan), r.Cursor, r.Count)
	}
	panic(fmt.Sprintf("fsm: request of unknown type %T", r))
}

func hasQueueOptions(a *semaphore.Acquire) bool {
	return a.Group != "" || a.Priority != 0 || a.MaxWaiters != 0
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
	if r.DefaultCapacity {
		flags |= flagDefaultCapacity
	}
	if hasQueueOptions(r) {
		flags |= flagQueueOptions
	}
	if r.Owner != "" {
		flags |= flagOwner
	}
	dst = append(dst, flags)

	if flags&flagQueueOptions != 0 {
		dst = appendNumbers(appendText(dst, r.Group), int64(r.Priority), r.MaxWaiters)
	}
	if flags&flagOwner != 0 {
		dst = appendText(dst, r.Owner)
	}
	dst = binary.AppendVarint(dst, r.Permits)
	dst = binary.AppendVarint(dst, int64(r.Lease))
	dst = binary.AppendVarint(dst, int64(r.Wait))
	return binary.AppendVarint(dst, r.Capacity)
}

// appendTarget appends the fields that identify an earlier Acquire.
func appendTarget(dst []byte, key, holder string, t semaphore.Ticket) []byte {
	return appendTicket(appendText(appendText(dst, key), holder), t)
}

func appendPage(dst []byte, cursor uint64, count int) []byte {
	return binary.AppendVarint(binary.AppendUvarint(dst, cursor), int64(count))
}

type settingField struct {
	set   *bool
	value *int64
}

// settingFields returns the settings in the order of their encoding.
func settingFields(s *semaphore.Settings) [8]settingField {
	field := func(d *semaphore.OptionalDuration) settingField { return settingField{&d.Set, (*int64)(&d.Value)} }
	return [...]settingField{
		field(&s.Lease), field(&s.MaxLease), field(&s.MaxHold), field(&s.Quarantine), field(&s.Idle),
		{&s.GroupLimit.Set, &s.GroupLimit.Value}, {&s.MaxWaiters.Set, &s.MaxWaiters.Value}, {&s.Rate.Set, &s.Rate.Permits},
	}
}

// appendSettings appends a bit mask of the settings that are set, and then their values.
func appendSettings(dst []byte, s semaphore.Settings) []byte {
	flags := len(dst)
	dst = append(dst, 0)
	for i, setting := range settingFields(&s) {
		if *setting.set {
			dst[flags] |= 1 << i
			dst = binary.AppendVarint(dst, *setting.value)
		}
	}
	if s.Rate.Set {
		dst = binary.AppendVarint(dst, int64(s.Rate.Period))
	}
	return dst
}

// request reads the fields of one request of any kind.
func (r *reader) request(kind byte) semaphore.Request {
	switch kind {
	case kindAcquire:
		return r.acquire()
	case kindRelease:
		return r.release()
	case kindReleaseOwned:
		return semaphore.Release{Key: r.text(), Holder: r.text(), Token: r.svar(), Owner: r.owner()}
	case kindRenew:
		return r.renew()
	case kindCancel:
		return semaphore.Cancel{Key: r.text(), Holder: r.text()}
	case kindCancelOwned:
		return semaphore.Cancel{Key: r.text(), Holder: r.text(), Owner: r.owner()}
	case kindCheck:
		return semaphore.Check{Key: r.text(), Holder: r.text(), Token: r.svar()}
	case kindCancelWait, kindCancelWaitKeep:
		return CancelWait{Key: r.text(), Holder: r.text(), Ticket: r.ticket(), KeepPosition: kind == kindCancelWaitKeep}
	case kindRevoke:
		return Revoke{Key: r.text(), Holder: r.text(), Ticket: r.ticket()}
	case kindRevokeKeep:
		return Revoke{Key: r.text(), Holder: r.text(), Ticket: r.ticket(), Arrival: r.uvar()}
	case kindPosition:
		return semaphore.Position{Key: r.text(), Holder: r.text()}
	case kindNoop:
		return Noop{}
	case kindResume:
		return Resume{Acquire: r.acquire(), Ticket: r.ticket()}
	default:
		return r.adminRequest(kind)
	}
}

func (r *reader) adminRequest(kind byte) semaphore.Request {
	switch kind {
	case kindCreate:
		return semaphore.Create{Key: r.text(), Capacity: r.svar(), Settings: r.settings(), MinToken: r.svar(), IfAbsent: r.bool()}
	case kindResize:
		return semaphore.Resize{Key: r.text(), Capacity: r.svar(), Settings: r.settings()}
	case kindReconcile:
		return semaphore.Reconcile{Key: r.text(), Adopt: r.bool(), Capacity: r.svar()}
	case kindDelete:
		return semaphore.Delete{Key: r.text(), Force: r.bool()}
	case kindInspect:
		return semaphore.Inspect{Key: r.text()}
	case kindHolders:
		return semaphore.Holders{Key: r.text(), Cursor: r.uvar(), Count: r.int()}
	case kindWaiters:
		return semaphore.Waiters{Key: r.text(), Cursor: r.uvar(), Count: r.int()}
	case kindGroups:
		return semaphore.Groups{Key: r.text(), Cursor: r.uvar(), Count: r.int()}
	case kindSetGroup:
		return semaphore.SetGroup{Key: r.text(), Group: r.text(), Reset: r.bool(), Limit: r.optionalInt(), Weight: r.optionalInt()}
	case kindPause:
		return semaphore.Pause{Key: r.text(), Duration: r.duration()}
	case kindScan:
		return semaphore.Scan{Cursor: r.uvar(), Count: r.int()}
	}
	r.fail("unknown kind of request")
	return nil
}

func (r *reader) acquire() (a semaphore.Acquire) {
	a.Key, a.Holder, a.Label = r.text(), r.text(), r.text()
	flags := r.byte()
	if flags > flagGeneratedHolder|flagCreate|flagNewToken|flagDefaultCapacity|flagQueueOptions|flagOwner {
		r.fail("unknown flag")
	}
	a.GeneratedHolder = flags&flagGeneratedHolder != 0
	a.Create = flags&flagCreate != 0
	a.NewToken = flags&flagNewToken != 0
	a.DefaultCapacity = flags&flagDefaultCapacity != 0
	if flags&flagQueueOptions != 0 {
		a.Group, a.Priority, a.MaxWaiters = r.text(), r.duration(), r.svar()
		if !hasQueueOptions(&a) {
			r.fail("empty queue options")
		}
	}
	if flags&flagOwner != 0 {
		a.Owner = r.owner()
	}
	a.Permits = r.svar()
	a.Lease = r.duration()
	a.Wait = r.duration()
	a.Capacity = r.svar()
	return a
}

// owner reads an owner that a kind or a flag has announced. It rejects an empty one, so that each request has
// one encoding.
func (r *reader) owner() string {
	owner := r.text()
	if owner == "" {
		r.fail("empty owner")
	}
	return owner
}

func (r *reader) release() semaphore.Release {
	return semaphore.Release{Key: r.text(), Holder: r.text(), Token: r.svar()}
}

func (r *reader) renew() semaphore.Renew {
	return semaphore.Renew{Key: r.text(), Holder: r.text(), Lease: r.duration(), Token: r.svar()}
}

func (r *reader) settings() (s semaphore.Settings) {
	flags := r.byte()
	for i, setting := range settingFields(&s) {
		if flags&(1<<i) != 0 {
			*setting.set, *setting.value = true, r.svar()
		}
	}
	if s.Rate.Set {
		s.Rate.Period = r.duration()
	}
	return s
}
