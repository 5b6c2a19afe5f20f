package fsm

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"time"
	"unsafe"

	"github.com/semserver/semserver/semaphore"
)

// maxText is the longest text in an entry or a snapshot. Names are shorter by the protocol; the bound
// is what a damaged length can make us believe.
const maxText = math.MaxUint16

var errTruncated = errors.New("truncated")

// reader reads the fields of an entry. Texts are parts of the entry, whose bytes the caller of Apply
// may use again afterwards: whoever stores one clones it. After a failure every read yields zero.
type reader struct {
	rest string
	err  error
}

func (r *reader) fail(reason string) { r.failWith(errors.New(reason)) }

func (r *reader) failWith(err error) {
	if r.err == nil {
		r.err = err
	}
	r.rest = ""
}

// end returns the first failure; that bytes are left over is one.
func (r *reader) end() error {
	if len(r.rest) > 0 {
		r.fail("trailing bytes")
	}
	return r.err
}

func (r *reader) take(n int) string {
	if n > len(r.rest) {
		r.fail("truncated")
		return ""
	}
	head := r.rest[:n]
	r.rest = r.rest[n:]
	return head
}

func (r *reader) byte() byte {
	if len(r.rest) == 0 {
		r.fail("truncated")
		return 0
	}
	b := r.rest[0]
	r.rest = r.rest[1:]
	return b
}

func (r *reader) bool() bool {
	b := r.byte()
	if b > 1 {
		r.fail("truth is neither 0 nor 1")
	}
	return b == 1
}

func (r *reader) u32() uint32 {
	var n uint32
	for i, s := 0, r.take(4); i < len(s); i++ {
		n |= uint32(s[i]) << (8 * i)
	}
	return n
}

func (r *reader) u64() uint64 {
	var n uint64
	for i, s := 0, r.take(8); i < len(s); i++ {
		n |= uint64(s[i]) << (8 * i)
	}
	return n
}

// uvar reads a varint in its shortest form: one state has one encoding.
func (r *reader) uvar() uint64 {
	var n uint64
	for i := 0; i < len(r.rest) && i < binary.MaxVarintLen64; i++ {
		b := r.rest[i]
		if i == binary.MaxVarintLen64-1 && b > 1 || i > 0 && b == 0 {
			break
		}
		n |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 {
			r.rest = r.rest[i+1:]
			return n
		}
	}
	r.fail("malformed number")
	return 0
}

func (r *reader) svar() int64 {
	n := r.uvar()
	return int64(n>>1) ^ -int64(n&1)
}

func (r *reader) int() int { return int(r.svar()) }

func (r *reader) text() string {
	n := r.uvar()
	if n > maxText {
		r.fail("text too long")
		return ""
	}
	return r.take(int(n))
}

func (r *reader) ticket() semaphore.Ticket {
	return semaphore.Ticket{Process: r.uvar(), Number: r.uvar()}
}

func (r *reader) settings() (s semaphore.Settings) {
	flags := r.byte()
	if flags >= hasIdle<<1 {
		r.fail("unknown setting")
	}
	for _, one := range settingFlags(&s) {
		if flags&one.flag != 0 {
			*one.setting = semaphore.Some(time.Duration(r.svar()))
		}
	}
	return s
}

func (r *reader) acquire() (a semaphore.Acquire) {
	a.Key, a.Holder, a.Label = r.text(), r.text(), r.text()
	flags := r.byte()
	if flags > flagGeneratedHolder|flagCreate|flagNewToken {
		r.fail("unknown flag")
	}
	a.GeneratedHolder = flags&flagGeneratedHolder != 0
	a.Create = flags&flagCreate != 0
	a.NewToken = flags&flagNewToken != 0
	a.Permits = r.svar()
	a.Lease = time.Duration(r.svar())
	a.Wait = time.Duration(r.svar())
	a.Capacity = r.svar()
	return a
}

func (r *reader) release() semaphore.Release {
	return semaphore.Release{Key: r.text(), Holder: r.text(), Token: r.svar()}
}

func (r *reader) renew() semaphore.Renew {
	return semaphore.Renew{Key: r.text(), Holder: r.text(), Lease: time.Duration(r.svar()), Token: r.svar()}
}

// request reads the fields of one request of any kind.
func (r *reader) request(kind byte) semaphore.Request {
	switch kind {
	case kindAcquire:
		return r.acquire()
	case kindRelease:
		return r.release()
	case kindRenew:
		return r.renew()
	case kindCancel:
		return semaphore.Cancel{Key: r.text(), Holder: r.text()}
	case kindCheck:
		return semaphore.Check{Key: r.text(), Holder: r.text(), Token: r.svar()}
	case kindCancelWait:
		return CancelWait{Key: r.text(), Holder: r.text(), Ticket: r.ticket()}
	case kindRevoke:
		return Revoke{Key: r.text(), Holder: r.text(), Ticket: r.ticket()}
	case kindNoop:
		return Noop{}
	case kindResume:
		return Resume{Acquire: r.acquire(), Ticket: r.ticket()}
	default:
		return r.adminRequest(kind)
	}
}

// adminRequest reads the requests of operators.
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
	case kindScan:
		return semaphore.Scan{Cursor: r.uvar(), Count: r.int()}
	}
	r.fail("unknown kind of request")
	return nil
}

const checksumSize = 4

var errChecksum = errors.New("checksum mismatch")

// updateChecksum adds data to a CRC-32C.
func updateChecksum(sum uint32, data []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), data)
}

func appendChecksum(data []byte) []byte {
	return binary.LittleEndian.AppendUint32(data, updateChecksum(0, data))
}

// alias returns data as a string without copying it. The string is valid until data changes.
func alias(data []byte) string { return unsafe.String(unsafe.SliceData(data), len(data)) }

func (r *reader) duration() time.Duration { return time.Duration(r.svar()) }
