package server

import (
	"reflect"
	"strconv"

	"github.com/tidwall/redcon"
)

// Reply types for writer.value. Of these, RESP2 has only status and array. A RESP2 client gets a bulk string for
// verbatim, and an array for set, push and pairs.
type (
	status   string // simple string
	array    []any
	verbatim string // text that redis-cli prints without quoting
	set      []any
	push     []any
	pairs    []any    // a map: key, value, key, value
	noReply  struct{} // the handler has already written its reply
)

const statusOK = status("OK")

// writer encodes replies into a buffer. It adds the RESP3 types that redcon lacks.
type writer struct {
	pool  *bufferPool
	resp3 bool
	buf   []byte // nil while there is nothing to write
}

// value encodes nil, an integer, a bool as 1 or 0, a string, or one of the reply types above.
func (w *writer) value(v any) {
	switch v := v.(type) {
	case noReply:
	case nil:
		w.null()
	case int:
		w.integer(int64(v))
	case int64:
		w.integer(v)
	case *int64:
		if v == nil {
			w.null()
		} else {
			w.integer(*v)
		}
	case bool:
		w.integer(oneIf(v))
	case string:
		w.bulk(v)
	case status:
		w.buf = redcon.AppendString(w.buffer(), string(v))
	case verbatim:
		w.verbatim(string(v))
	case array:
		w.aggregate('*', len(v), v)
	case set:
		w.aggregate('~', len(v), v)
	case push:
		w.aggregate('>', len(v), v)
	case pairs:
		w.aggregate('%', len(v)/2, v)
	default:
		w.error("ERR internal error: cannot encode " + reflect.TypeOf(v).String())
	}
}

// aggregate encodes a collection. In RESP3, its header has the type byte kind and the length n, which for a map
// counts pairs. In RESP2, every collection is a flat array.
func (w *writer) aggregate(kind byte, n int, elements []any) {
	if !w.resp3 {
		kind = '*'
		n = len(elements)
	}
	w.header(kind, int64(n))
	for _, e := range elements {
		w.value(e)
	}
}

func (w *writer) integer(n int64)   { w.buf = redcon.AppendInt(w.buffer(), n) }
func (w *writer) arrayHeader(n int) { w.buf = redcon.AppendArray(w.buffer(), n) }

func (w *writer) bulk(s string) { w.buf = redcon.AppendBulkString(w.buffer(), s) }

func (w *writer) verbatim(s string) {
	if !w.resp3 {
		w.bulk(s)
		return
	}
	w.header('=', int64(len("txt:")+len(s)))
	w.line("txt:", s)
}

// error encodes an error. It replaces line breaks, because the text may quote a client's input.
func (w *writer) error(text string) {
	w.buf = redcon.AppendError(w.buffer(), text)
}

func (w *writer) null() {
	if w.resp3 {
		w.line("_", "")
	} else {
		w.buf = redcon.AppendNull(w.buffer())
	}
}

// nullArray encodes the null of a command that otherwise returns an array.
func (w *writer) nullArray() { w.buf = append(w.buffer(), nullArray(w.resp3)...) }

func nullArray(resp3 bool) string {
	if resp3 {
		return "_\r\n"
	}
	return "*-1\r\n"
}

func (w *writer) header(kind byte, n int64) {
	w.buf = append(w.buffer(), kind)
	w.buf = strconv.AppendInt(w.buf, n, 10)
	w.buf = append(w.buf, "\r\n"...)
}

func (w *writer) line(prefix, s string) {
	w.buf = append(w.buffer(), prefix...)
	w.buf = append(w.buf, s...)
	w.buf = append(w.buf, "\r\n"...)
}

// buffer returns the buffer to append to. The first reply after a flush takes one from the pool.
func (w *writer) buffer() []byte {
	if w.buf == nil {
		return w.pool.get()
	}
	return w.buf
}

// release empties the buffer and returns it to the pool.
func (w *writer) release() {
	w.pool.put(w.buf)
	w.buf = nil
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
