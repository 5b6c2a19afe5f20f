package script

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// Kinds of ops, as serve.lua knows them.
const (
	opAcquire byte = iota + 1
	opRelease
	opRenew
	opCheck
	opGiveBack
)

const (
	flagWait byte = 1 << iota
	flagCreate
	flagFresh
	flagAgain
)

// run is what ops that follow each other have in common, each for another holder, so that the script can
// deal with all of them at once.
type run struct {
	kind, flags byte
	plain       bool // each is for one permit, and a case for plain.lua as far as can be known here
	permits     int64
	lease       int64
	capacity    int64
}

// pack writes ops as plain.lua reads them: what runs there are, the holder of each op, and what else each
// has of its own.
func pack(ops []Op) (runs string, holders, own []string, err error) {
	both := make([]string, 2*len(ops))
	holders, own = both[:len(ops)], both[len(ops):]
	var all strings.Builder // what is own, in one piece: the texts are parts of it
	all.Grow(64 * len(ops))
	var p, list packed
	var last run
	var length, at int                           // of the last run, and where in the list that is
	known := make(map[string]struct{}, len(ops)) // its holders
	for i := range ops {
		r, holder, err := ops[i].common()
		if err != nil {
			return "", nil, nil, err
		}
		_, repeated := known[holder]
		if i == 0 || r != last || repeated {
			clear(known)
			last, length, at = r, 0, len(list)+3
			r.pack(&list)
		}
		known[holder] = struct{}{}
		length++
		binary.LittleEndian.PutUint16(list[at:], uint16(length))
		p = p[:0]
		ops[i].own(&p, i)
		from := all.Len()
		all.Write(p)
		holders[i], own[i] = holder, all.String()[from:]
	}
	return string(list), holders, own, nil
}

func (r run) pack(p *packed) {
	p.byte(r.kind)
	p.byte(r.flags)
	p.truth(r.plain)
	*p = append(*p, 0, 0) // how many
	p.number(r.permits)
	p.number(r.lease)
	p.number(r.capacity)
}

// common is the run that an op belongs to, and its holder.
func (op *Op) common() (run, string, error) {
	r := run{permits: 1}
	var holder string
	switch q := op.Request.(type) {
	case semaphore.Acquire:
		r = run{kind: opAcquire, permits: q.Permits, lease: lease(q.Lease), capacity: q.Capacity, flags: acquireFlags(&q)}
		holder = q.Holder
	case semaphore.Release:
		r.kind, holder = opRelease, q.Holder
	case semaphore.Renew:
		r.kind, holder, r.lease = opRenew, q.Holder, lease(q.Lease)
	case semaphore.Check:
		r.kind, holder = opCheck, q.Holder
	case GiveBack:
		r.kind, holder = opGiveBack, q.Holder
	default:
		return run{}, "", fmt.Errorf("build a step: a %T has a call of its own", q)
	}
	if op.Again {
		r.flags |= flagAgain
	}
	r.plain = r.permits == 1 && r.lease >= 0 && r.flags < flagFresh && r.kind != opGiveBack && !strings.HasPrefix(holder, "\x00")
	return r, holder, nil
}

func acquireFlags(a *semaphore.Acquire) (flags byte) {
	if a.Wait > 0 {
		flags |= flagWait
	}
	if a.Create {
		flags |= flagCreate
	}
	if a.NewToken {
		flags |= flagFresh
	}
	return flags
}

// own writes what an op does not share with others of its run. number is its place in the call.
func (op *Op) own(p *packed, number int) {
	switch q := op.Request.(type) {
	case semaphore.Acquire:
		*p = binary.LittleEndian.AppendUint16(*p, uint16(number))
		p.text(ticket(op.Ticket))
		p.text(q.Label)
	case semaphore.Release:
		p.number(q.Token)
		*p = append(*p, ticket(op.Ticket)...)
	case semaphore.Renew:
		p.number(q.Token)
	case semaphore.Check:
		p.number(q.Token)
	case GiveBack:
		p.number(q.Token)
		*p = append(*p, ticket(q.Ticket)...)
	}
}
