package stream

import (
	"reflect"
	"slices"
	"strconv"

	"github.com/tidwall/redcon"
)

// Reply types for [Writer.Value]. Of these, RESP2 has only Status and Array. A RESP2 client gets a bulk string for
// Verbatim, and an array for Set, Push and Map.
type (
	// Status is a simple string.
	Status string
	// Array is a list of replies.
	Array []any
	// Verbatim is text that redis-cli prints without quoting.
	Verbatim string
	// Set is a list without an order.
	Set []any
	// Push is a message that answers no command.
	Push []any
	// Map holds a key, a value, a key, a value, and so on.
	Map []any
)

// OK is the reply of a command that has nothing else to say.
const OK = Status("OK")

// Writer encodes replies into a buffer. It adds the RESP3 types that redcon lacks. Value takes any reply. The methods for
// single types spare the path of a grant its allocations.
type Writer struct {
	pool  *bufferPool
	resp3 bool
	buf   []byte // nil while there is nothing to write
}

// SetRESP3 selects the protocol of the following replies.
func (w *Writer) SetRESP3(resp3 bool) { w.resp3 = resp3 }

// RESP3 reports whether replies are encoded in RESP3.
func (w *Writer) RESP3() bool { return w.resp3 }

// Value encodes nil, an integer, a bool as 1 or 0, a string, or one of the reply types.
func (w *Writer) Value(v any) {
	switch v := v.(type) {
	case nil:
		w.null()
	case int:
		w.Integer(int64(v))
	case int64:
		w.Integer(v)
	case *int64:
		if v == nil {
			w.null()
		} else {
			w.Integer(*v)
		}
	case bool:
		w.Bool(v)
	case string:
		w.Bulk(v)
	case Status:
		w.buf = redcon.AppendString(w.buffer(), string(v))
	case Verbatim:
		w.verbatim(string(v))
	case Array:
		w.aggregate('*', len(v), v)
	case Set:
		w.aggregate('~', len(v), v)
	case Push:
		w.aggregate('>', len(v), v)
	case Map:
		w.aggregate('%', len(v)/2, v)
	default:
		w.Error("ERR internal error: cannot encode " + reflect.TypeOf(v).String())
	}
}

// aggregate encodes a collection. In RESP3, its header has the type byte kind and the length n, which for a map
// counts pairs. In RESP2, every collection is a flat array.
func (w *Writer) aggregate(kind byte, n int, elements []any) {
	if !w.resp3 {
		kind = '*'
		n = len(elements)
	}
	w.header(kind, int64(n))
	for _, e := range elements {
		w.Value(e)
	}
}

// Integer encodes a number.
func (w *Writer) Integer(n int64) { w.buf = redcon.AppendInt(w.buffer(), n) }

// Bool encodes 1 or 0, also in RESP3.
func (w *Writer) Bool(b bool) {
	if b {
		w.Integer(1)
	} else {
		w.Integer(0)
	}
}

// Bulk encodes a string.
func (w *Writer) Bulk(s string) { w.buf = redcon.AppendBulkString(w.buffer(), s) }

// Error encodes an error. It replaces line breaks, because the text may quote a client's input.
func (w *Writer) Error(text string) { w.buf = redcon.AppendError(w.buffer(), text) }

// ArrayHeader starts an array. The caller encodes its n elements.
func (w *Writer) ArrayHeader(n int) { w.buf = redcon.AppendArray(w.buffer(), n) }

// MapHeader starts a map. The caller encodes a key and a value for each pair.
func (w *Writer) MapHeader(pairs int) {
	if w.resp3 {
		w.header('%', int64(pairs))
	} else {
		w.ArrayHeader(2 * pairs)
	}
}

// BulkHeader starts a string of this size. The caller adds its bytes and then CRLF with Raw, and may flush in between.
func (w *Writer) BulkHeader(size int64) { w.header('$', size) }

// Raw adds bytes that are already encoded.
func (w *Writer) Raw(b []byte) { w.buf = append(w.buffer(), b...) }

// NullArray encodes the null of a command that otherwise returns an array.
func (w *Writer) NullArray() {
	if w.resp3 {
		w.null()
	} else {
		w.header('*', -1)
	}
}

// Len returns the bytes that Flush has yet to send. It is the offset of the next reply.
func (w *Writer) Len() int { return len(w.buf) }

// Aside returns the bytes that encode writes, and leaves the buffer as it was. Pass them to Raw or Replace later.
func (w *Writer) Aside(encode func()) []byte {
	earlier := w.buf
	w.buf = []byte{} // not nil, so that it does not come from the pool
	encode()

	encoded := w.buf
	w.buf = earlier
	return encoded
}

// Replace replaces the reply between two offsets. The replies after it move.
func (w *Writer) Replace(start, end int, encoded []byte) {
	w.buf = slices.Replace(w.buf, start, end, encoded...)
}

func (w *Writer) verbatim(s string) {
	if !w.resp3 {
		w.Bulk(s)
		return
	}
	w.header('=', int64(len("txt:")+len(s)))
	w.line("txt:", s)
}

func (w *Writer) null() {
	if w.resp3 {
		w.line("_", "")
	} else {
		w.buf = redcon.AppendNull(w.buffer())
	}
}

func (w *Writer) header(kind byte, n int64) {
	w.buf = append(w.buffer(), kind)
	w.buf = strconv.AppendInt(w.buf, n, 10)
	w.buf = append(w.buf, "\r\n"...)
}

func (w *Writer) line(prefix, s string) {
	w.buf = append(w.buffer(), prefix...)
	w.buf = append(w.buf, s...)
	w.buf = append(w.buf, "\r\n"...)
}

// buffer returns the buffer to append to. The first reply after a flush takes one from the pool.
func (w *Writer) buffer() []byte {
	if w.buf == nil {
		return w.pool.get()
	}
	return w.buf
}

// release empties the buffer and returns it to the pool.
func (w *Writer) release() {
	w.pool.put(w.buf)
	w.buf = nil
}
