package script

import (
	"errors"
	"fmt"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// ErrLate means that a call arrived after its deadline or after a later call, and did nothing.
var ErrLate = errors.New("the call reached Redis too late")

var errTooManyResults = errors.New("more results than operations")

// Reply is the reply to a call.
type Reply struct {
	// Results are the results of operations, and events, in the order in which they happened. Redis limits the
	// work per call, so it may execute only the first operations, or none.
	Results []Result
	// Age is the time since the call was executed. It is 0 unless the reply was stored.
	Age time.Duration
	// Resync means that Redis may have dropped the server's waiters. It has executed no operation.
	Resync bool
	// NextCall is the time until the semaphore needs another call. It is negative if there is no such time.
	NextCall time.Duration
	// RawClients reports that raw clients hold permits while the queue is not empty.
	RawClients bool
	// Config is set if the server has waiters.
	Config *Config

	Expired   []semaphore.Expiry // leases that expired in this call, without their Key
	Reclaimed int64              // permits that they freed, unless a Reconcile has reported them
}

// Result is the result of the next operation or, if Event is set, the end of a wait. In addition to the values of
// package semaphore, it can be Queued, Requeue or Deleted.
type Result struct {
	semaphore.Reply
	Event  bool
	Ticket uint64 // of the waiter, in an event
}

type (
	// Queued means that an Acquire is in the queue. An event will end its wait.
	Queued struct{ Position uint64 }
	// Requeue means that a waiter's grant ended before it was delivered. The waiter must be requeued.
	Requeue struct{}
	// Deleted is an event without a ticket: the semaphore was deleted, and all waits have ended.
	Deleted struct{}
)

// The tags of a reply, as in prelude.lua.
const (
	tagNull = iota
	tagNumber
	tagGrant
	tagGrantRun
	tagQueued
	tagUsage
	tagInfo
	tagHolderPage
	tagWaiterPage
	tagError
	tagCreateConflict
	tagCapacityConflict
	tagEvent
	tagRequeue
	tagDeleted
	tagConfig
	tagResync
	tagSchedule
	tagExpired
	tagReleased
)

// ParseReply decodes the reply to a call with the given operations. It returns ErrLate if the call did nothing.
func ParseReply(text string, ops []*Op) (*Reply, error) {
	if text == "" {
		return nil, ErrLate
	}
	d := &decoder{rest: []byte(text)}
	r := &Reply{Age: d.duration(), NextCall: -1, Results: make([]Result, 0, len(ops))}
	d.arrayHeader()
	for len(d.rest) > 0 && d.err == nil {
		switch tag := d.int(); {
		case tag == tagResync:
			r.Resync = true
		case tag == tagSchedule:
			r.NextCall, r.RawClients = d.duration(), d.bool()
		case tag == tagExpired:
			r.Reclaimed, r.Expired = d.int(), readRows(d, d.expiry)
		case tag == tagConfig:
			r.Config = d.config()
		case tag == tagEvent:
			op := &Op{Ticket: uint64(d.int()), Request: semaphore.Acquire{Holder: holderOf(d.string())}}
			r.Results = append(r.Results, Result{Reply: d.result(d.int(), op), Event: true, Ticket: op.Ticket})
		case len(ops) == 0:
			d.err = errTooManyResults
		case tag == tagGrantRun:
			grants := d.grantRun(ops)
			for i := range grants {
				r.Results = append(r.Results, Result{Reply: semaphore.Reply{Value: &grants[i]}})
			}
			ops = ops[len(grants):]
		default:
			r.Results, ops = append(r.Results, Result{Reply: d.result(tag, ops[0])}), ops[1:]
		}
	}
	if d.err != nil {
		return nil, fmt.Errorf("decode reply: %w", d.err)
	}
	return r, nil
}

func (d *decoder) result(tag int64, op *Op) (r semaphore.Reply) {
	switch tag {
	case tagNull:
	case tagNumber:
		r.Value = semaphore.Number(d.int())
	case tagReleased:
		r.Value, r.Released = semaphore.Number(1), &semaphore.Released{Token: d.int(), Label: d.string()}
	case tagGrant:
		r.Value = &semaphore.Grant{
			Holder: op.Holder(), Ticket: semaphore.Ticket{Number: op.Ticket},
			Token: d.int(), Lease: d.duration(), Replayed: d.bool(), Slots: d.slots(), Arrival: uint64(d.int()),
		}
	case tagQueued:
		r.Value = Queued{Position: uint64(d.int())}
	case tagRequeue:
		r.Value = Requeue{}
	case tagDeleted:
		r.Value = Deleted{}
	case tagError:
		r.Err = semaphore.ParseError(d.string())
	case tagCapacityConflict:
		request, _ := op.Request.(semaphore.Acquire)
		r.Err = semaphore.CapacityConflict(request.Key, d.int(), request.Capacity)
	case tagCreateConflict:
		request, _ := op.Request.(semaphore.Create)
		stored := d.config()
		if stored.Implicit {
			stored.Settings.Idle = request.Settings.Idle // only a default, so it cannot conflict
		}
		r.Err = request.Conflict(stored.Capacity, stored.Settings)
	case tagUsage:
		r.Value = d.usage()
	case tagInfo:
		request, _ := op.Request.(semaphore.Inspect)
		r.Value = d.info(request.Key)
	case tagHolderPage:
		r.Value = &semaphore.HolderPage{Next: uint64(d.int()), Rows: readRows(d, d.holder)}
	case tagWaiterPage:
		r.Value = &semaphore.WaiterPage{Next: uint64(d.int()), Rows: readRows(d, d.waiter)}
	default:
		d.err = fmt.Errorf("unknown tag %d", tag)
	}
	return r
}

// grantRun reads the results of the next acquires, which got one permit each and consecutive tokens.
func (d *decoder) grantRun(ops []*Op) []semaphore.Grant {
	token, lease, replayed, n := d.int(), d.duration(), d.bool(), int(d.arrayHeader())
	if n > len(ops) {
		d.err = errTooManyResults
		return nil
	}
	grants, slots := make([]semaphore.Grant, n), make([]semaphore.Range, n)
	for i, op := range ops[:n] {
		slot := d.int()
		slots[i] = semaphore.Range{First: slot, Last: slot}
		grants[i] = semaphore.Grant{
			Holder: op.Holder(), Ticket: semaphore.Ticket{Number: op.Ticket},
			Token: token + int64(i), Lease: lease, Replayed: replayed, Slots: slots[i : i+1],
		}
	}
	return grants
}

// slots reads an ascending list of slots.
func (d *decoder) slots() (ranges []semaphore.Range) {
	for left := d.arrayHeader(); left > 0 && d.err == nil; left-- {
		slot := d.int()
		if n := len(ranges); n > 0 && ranges[n-1].Last == slot-1 {
			ranges[n-1].Last = slot
		} else {
			ranges = append(ranges, semaphore.Range{First: slot, Last: slot})
		}
	}
	return ranges
}

func (d *decoder) config() *Config {
	return &Config{Capacity: d.int(), Implicit: d.bool(), Provisional: d.bool(), Settings: d.settings()}
}

func (d *decoder) usage() semaphore.Usage {
	return semaphore.Usage{Capacity: d.int(), InUse: d.int(), Available: d.int()}
}

func (d *decoder) info(name string) *semaphore.Info {
	usage := d.usage()
	return &semaphore.Info{
		Name: name, Usage: usage, Excess: max(0, usage.InUse-usage.Capacity),
		Quarantined: d.int(), Missing: d.int(), Surplus: d.int(), FencingRows: d.int(), Holders: d.int(),
		Waiters: d.int(), OldestWait: d.duration(), NextExpiry: d.optional(), LastToken: d.int(),
		Settings: d.settings(),
		Counters: semaphore.Counters{
			GrantsImmediate: d.int(), GrantsWaited: d.int(), Refused: d.int(), WaitTimeouts: d.int(), WaitTotal: d.duration(),
			Releases: d.int(), Renewals: d.int(), Expirations: d.int(), Reconciled: d.int(), HeldTotal: d.duration(),
		},
	}
}

func (d *decoder) holder() semaphore.HolderRow {
	return semaphore.HolderRow{
		Holder: holderOf(d.string()), Token: d.int(), Slot: d.int(), Permits: d.int(),
		Remaining: d.duration(), Held: d.duration(), Label: d.string(),
	}
}

func (d *decoder) waiter() semaphore.WaiterRow {
	return semaphore.WaiterRow{
		Holder: holderOf(d.string()), Permits: d.int(), Waited: d.duration(), Remaining: d.duration(), Label: d.string(),
	}
}

func (d *decoder) expiry() semaphore.Expiry {
	return semaphore.Expiry{
		Holder: holderOf(d.string()), Token: d.int(), Permits: d.int(), Held: d.duration(), Label: d.string(), Deleted: d.bool(),
	}
}

func readRows[Row any](d *decoder, readRow func() Row) (rows []Row) {
	for n := d.int(); n > 0 && d.err == nil; n-- {
		rows = append(rows, readRow())
	}
	return rows
}
