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

// Entries, replies and snapshots are built from these fields:
//
//	u8, u32, u64  little-endian integers
//	uvar, svar    unsigned and signed varints, as in encoding/binary
//	bool          one byte, 0 or 1
//	text          a uvar length and that many bytes

// maxText is the longest text that can be decoded. The protocol's limit is lower.
const maxText = math.MaxUint16

var (
	errTruncated = errors.New("truncated")
	errChecksum  = errors.New("checksum mismatch")
)

const checksumSize = 4

// updateChecksum adds data to a CRC-32C.
func updateChecksum(sum uint32, data []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), data)
}

func appendChecksum(data []byte) []byte {
	return binary.LittleEndian.AppendUint32(data, updateChecksum(0, data))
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

func appendNumbers(dst []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func appendOptionalInt(dst []byte, n semaphore.OptionalInt) []byte {
	if dst = appendBool(dst, n.Set); n.Set {
		dst = binary.AppendVarint(dst, n.Value)
	}
	return dst
}

func appendTicket(dst []byte, t semaphore.Ticket) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(dst, t.Process), t.Number)
}

func appendRanges(dst []byte, ranges []semaphore.Range) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(ranges)))
	for _, r := range ranges {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(r.First)), uint64(r.Last-r.First))
	}
	return dst
}

// alias returns data as a string without copying it. The string is valid until data changes.
func alias(data []byte) string { return unsafe.String(unsafe.SliceData(data), len(data)) }

// reader decodes fields. The texts that it returns alias the input, so callers clone those that they store.
// After the first error, all reads return zero.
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

// end returns the first error. Unread bytes are an error.
func (r *reader) end() error {
	if len(r.rest) > 0 {
		r.fail("trailing bytes")
	}
	return r.err
}

func (r *reader) take(n int) string {
	if n > len(r.rest) {
		r.failWith(errTruncated)
		return ""
	}
	head := r.rest[:n]
	r.rest = r.rest[n:]
	return head
}

func (r *reader) byte() byte {
	if len(r.rest) == 0 {
		r.failWith(errTruncated)
		return 0
	}
	b := r.rest[0]
	r.rest = r.rest[1:]
	return b
}

func (r *reader) bool() bool {
	b := r.byte()
	if b > 1 {
		r.fail("invalid bool")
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

// uvar accepts only the shortest form of a varint, so that each value has one encoding.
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

func (r *reader) optionalInt() (n semaphore.OptionalInt) {
	if r.bool() {
		n = semaphore.SomeInt(r.svar())
	}
	return n
}

func (r *reader) duration() time.Duration { return time.Duration(r.svar()) }

// length reads the length of a list whose items take at least one byte each.
func (r *reader) length() int {
	n := r.uvar()
	if n > uint64(len(r.rest)) {
		r.fail("more items than bytes")
		return 0
	}
	return int(n)
}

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
