package backupfile

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Writer writes a backup, one chunk at a time. After an error it writes nothing more, and Finish returns that error.
type Writer struct {
	w       io.Writer
	summary []byte // encoded
	items   []byte // the payload of the next chunk
	buf     []byte // scratch space for a chunk with its size
	next    Position
	written int64
	err     error
}

// NewWriter starts a backup. The caller must call Finish.
func NewWriter(w io.Writer, summary Summary) *Writer {
	out := &Writer{w: w}
	out.summary, out.err = binary.Append(nil, binary.LittleEndian, summary)
	out.write(append([]byte(magic), format))
	out.writeChunk(First, out.summary)
	return out
}

// Add copies an item into the backup. It returns false after an error.
func (out *Writer) Add(item []byte) bool {
	if len(item) > maxPayload && out.err == nil {
		out.err = fmt.Errorf("an item of %d bytes does not fit into a chunk", len(item))
	}
	if len(out.items)+len(item) > maxPayload {
		out.flushItems()
	}
	out.items = append(out.items, item...)
	return out.err == nil
}

// Finish ends the backup, and returns the number of bytes written.
func (out *Writer) Finish() (int64, error) {
	out.flushItems()
	out.writeChunk(Last, out.summary)
	return out.written, out.err
}

func (out *Writer) flushItems() {
	if len(out.items) > 0 {
		out.writeChunk(Middle, out.items)
		out.items = out.items[:0]
	}
}

func (out *Writer) writeChunk(kind Kind, payload []byte) {
	buf := binary.LittleEndian.AppendUint32(out.buf[:0], uint32(headerSize+len(payload)+u32Size))
	buf = append(buf, byte(kind))
	buf = binary.LittleEndian.AppendUint32(buf, out.next.Index)
	buf = binary.LittleEndian.AppendUint32(buf, out.next.Checksum)
	buf = append(buf, payload...)

	out.next = Position{Index: out.next.Index + 1, Checksum: checksum(buf[u32Size:])}
	out.buf = binary.LittleEndian.AppendUint32(buf, out.next.Checksum)
	out.write(out.buf)
}

func (out *Writer) write(data []byte) {
	if out.err != nil {
		return
	}
	n, err := out.w.Write(data)
	out.written += int64(n)
	out.err = err
}
