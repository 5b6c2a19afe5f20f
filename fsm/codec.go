package fsm

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"
	"unsafe"

	"github.com/semserver/semserver/semaphore"
)

// Entries, replies and snapshots are built from these fields:
//
//	message     a u32 size and that many bytes of MessagePack; see schema.go and message.go
//	u8, u32     little-endian integers
//	uvar, svar  unsigned and signed varints, as in encoding/binary
//	bool        one byte, 0 or 1
//	text        a uvar size and that many bytes
//
// Only Acquire, Release, Renew and their replies use varints, bool and text; see request.go.

const (
	u32Size      = 4
	checksumSize = u32Size
)

var (
	errTruncated = errors.New("truncated")
	errChecksum  = errors.New("checksum mismatch")
)

// updateChecksum adds data to a CRC-32C.
func updateChecksum(sum uint32, data []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), data)
}

func appendChecksum(data []byte) []byte {
	return binary.LittleEndian.AppendUint32(data, updateChecksum(0, data))
}

func appendText(dst []byte, s string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(s)))
	return append(dst, s...)
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

func appendDuration(dst []byte, d time.Duration) []byte { return binary.AppendVarint(dst, int64(d)) }

func appendTicket(dst []byte, t semaphore.Ticket) []byte {
	dst = binary.AppendUvarint(dst, t.Process)
	return binary.AppendUvarint(dst, t.Number)
}

// reader decodes fields. After the first error, all reads return zero.
//
// The strings that it returns are substrings of its input. Clone a string before storing it in the state.
type reader struct {
	rest string
	err  error
}

// borrow returns a reader that does not copy data, so the strings that it returns are valid only until data changes. A
// copy of each entry would raise a follower's resident memory by a tenth (measured while adding 200,000 holders).
func borrow(data []byte) reader {
	return reader{rest: unsafe.String(unsafe.SliceData(data), len(data))}
}

func (r *reader) fail(err error) {
	if r.err == nil {
		r.err = err
	}
	r.rest = ""
}

// end returns the first error. Unread bytes are an error.
func (r *reader) end() error {
	if len(r.rest) > 0 {
		r.fail(errors.New("trailing bytes"))
	}
	return r.err
}

func (r *reader) take(size uint64) string {
	if size > uint64(len(r.rest)) {
		r.fail(errTruncated)
		return ""
	}
	head := r.rest[:size]
	r.rest = r.rest[size:]
	return head
}

// sized reads a u32 size and that many bytes.
func (r *reader) sized() string {
	size := r.take(u32Size)
	if r.err != nil {
		return ""
	}
	return r.take(uint64(binary.LittleEndian.Uint32([]byte(size))))
}

func (r *reader) message(m message) {
	if err := unmarshal([]byte(r.sized()), m); err != nil {
		r.fail(err)
	}
}

func (r *reader) byte() byte {
	if len(r.rest) == 0 {
		r.fail(errTruncated)
		return 0
	}
	b := r.rest[0]
	r.rest = r.rest[1:]
	return b
}

func (r *reader) bool() bool {
	b := r.byte()
	if b > 1 {
		r.fail(errors.New("invalid bool"))
	}
	return b == 1
}

// uvar is binary.Uvarint for a string. It accepts only the shortest form, so that each value has one encoding.
func (r *reader) uvar() uint64 {
	var n uint64
	for i := range min(len(r.rest), binary.MaxVarintLen64) {
		b := r.rest[i]
		padded := i > 0 && b == 0
		overflows := i == binary.MaxVarintLen64-1 && b > 1
		if padded || overflows {
			break
		}
		n |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 {
			r.rest = r.rest[i+1:]
			return n
		}
	}
	r.fail(errors.New("malformed number"))
	return 0
}

func (r *reader) svar() int64 {
	n := r.uvar()
	return int64(n>>1) ^ -int64(n&1) // undoes the zigzag encoding
}

func (r *reader) duration() time.Duration { return time.Duration(r.svar()) }

func (r *reader) text() string { return r.take(r.uvar()) }

func (r *reader) ticket() semaphore.Ticket {
	return semaphore.Ticket{Process: r.uvar(), Number: r.uvar()}
}
