package fsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/tinylib/msgp/msgp"
)

// message is a pointer to one of the structs that the go:generate line of schema.go names.
type message interface {
	// pack appends the MessagePack encoding.
	pack(dst []byte) []byte
	// unpack accepts more than pack produces. Use unmarshal.
	unpack(data []byte) error
}

// appendMessage appends the size and the encoding of m.
func appendMessage(dst []byte, m message) []byte {
	sizeOffset := len(dst)
	dst = binary.LittleEndian.AppendUint32(dst, 0)
	dst = m.pack(dst)
	size := len(dst) - sizeOffset - u32Size
	binary.LittleEndian.PutUint32(dst[sizeOffset:], uint32(size))
	return dst
}

// unmarshal decodes all of data into m. It may overwrite the spare capacity of data.
func unmarshal(data []byte, m message) error {
	if err := m.unpack(data); err != nil {
		return err
	}

	// Each value has one encoding. Encoding the message again detects all others, such as a repeated key, a number that
	// overflows its field, or trailing bytes.
	spare := slices.Grow(data[len(data):], len(data))
	if !bytes.Equal(m.pack(spare), data) {
		return errors.New("message with an irregular encoding")
	}
	return nil
}

// The rest of this file serves the generated code in schema_gen.go.

// mapPacker counts the fields of a map while they are appended, and then fills in its header.
type mapPacker struct {
	start  int // offset of the header
	fields uint32
}

// beginMap reserves one byte for the header, which is enough for 15 fields.
func beginMap(dst []byte) ([]byte, mapPacker) {
	return append(dst, 0), mapPacker{start: len(dst)}
}

// key appends a key that is already encoded.
func (m *mapPacker) key(dst []byte, key string) []byte {
	m.fields++
	return append(dst, key...)
}

func (m *mapPacker) end(dst []byte) []byte {
	const fixmap, maxFixmapFields = 0x80, 15
	if m.fields <= maxFixmapFields {
		dst[m.start] = fixmap | byte(m.fields)
		return dst
	}
	header := msgp.AppendMapHeader(make([]byte, 0, msgp.MapHeaderSize), m.fields)
	return slices.Replace(dst, m.start, m.start+1, header...)
}

// unpacker decodes MessagePack values. After the first error, all reads return zero.
//
// It never skips a value, so the input cannot make it descend deeper than the types of the schema are nested.
type unpacker struct {
	rest []byte
	// items is how many more elements and fields the headers may announce. Each takes at least one byte of the message,
	// so a false length cannot cause a huge allocation or a long loop.
	items int
	err   error
}

func newUnpacker(data []byte) *unpacker {
	return &unpacker{rest: data, items: len(data)}
}

func (u *unpacker) fail(err error) {
	if u.err == nil {
		u.err = err
	}
	u.rest = nil
}

// advance takes the results of one of msgp's read functions.
func (u *unpacker) advance(rest []byte, err error) {
	u.rest = rest
	if err != nil {
		u.fail(err)
	}
}

func (u *unpacker) bool() bool {
	b, rest, err := msgp.ReadBoolBytes(u.rest)
	u.advance(rest, err)
	return b
}

func (u *unpacker) int64() int64 {
	n, rest, err := msgp.ReadInt64Bytes(u.rest)
	u.advance(rest, err)
	return n
}

func (u *unpacker) uint64() uint64 {
	n, rest, err := msgp.ReadUint64Bytes(u.rest)
	u.advance(rest, err)
	return n
}

func (u *unpacker) string() string {
	s, rest, err := msgp.ReadStringBytes(u.rest)
	u.advance(rest, err)
	return s
}

// key is like string, but does not copy.
func (u *unpacker) key() string {
	key, rest, err := msgp.ReadStringZC(u.rest)
	u.advance(rest, err)
	return msgp.UnsafeString(key)
}

// unknown rejects a key. A node that ignored the field would diverge from those that know it.
func (u *unpacker) unknown(key string) {
	if u.err == nil {
		u.fail(fmt.Errorf("message with the unknown field %.32q", key))
	}
}

func (u *unpacker) arrayLen() int {
	length, rest, err := msgp.ReadArrayHeaderBytes(u.rest)
	u.advance(rest, err)
	return u.claim(length)
}

func (u *unpacker) mapLen() int {
	length, rest, err := msgp.ReadMapHeaderBytes(u.rest)
	u.advance(rest, err)
	return u.claim(length)
}

// claim returns the length of an array or a map, or fails if the message is too short for it.
func (u *unpacker) claim(length uint32) int {
	if int64(length) > int64(u.items) {
		u.fail(errTruncated)
		return 0
	}
	u.items -= int(length)
	return int(length)
}

// makeSlice is like make, but an empty slice is nil.
func makeSlice[T any](length int) []T {
	if length == 0 {
		return nil
	}
	return make([]T, length)
}
