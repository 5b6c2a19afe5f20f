package backupfile

import (
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"strings"
)

// Chunks reads a backup, and yields its chunks or ends with an error. It yields the last chunk only if the whole
// backup is intact and nothing follows it. A chunk is valid until the next one is read.
func Chunks(r io.Reader) iter.Seq2[Chunk, error] {
	return func(yield func(Chunk, error) bool) {
		in := &reader{r: r, buf: make([]byte, MaxChunk)}
		if err := in.readMagic(); err != nil {
			yield(Chunk{}, err)
			return
		}
		for {
			chunk, err := in.readChunk()
			more := yield(chunk, err)
			if !more || err != nil || chunk.Kind == Last {
				return
			}
		}
	}
}

// Verify reads a whole backup, and returns its summary if it is intact.
func Verify(r io.Reader) (Summary, error) {
	var summary Summary
	for chunk, err := range Chunks(r) {
		if err != nil {
			return Summary{}, err
		}
		summary = chunk.Summary // the last chunk has one
	}
	return summary, nil
}

var errTruncated = invalid("it is truncated")

type reader struct {
	r    io.Reader
	buf  []byte
	next Position
}

// read returns the next bytes, which are valid until the next call. With an error, it returns those that it got.
func (in *reader) read(size int) ([]byte, error) {
	n, err := io.ReadFull(in.r, in.buf[:size])
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = errTruncated
	}
	return in.buf[:n], err
}

func (in *reader) readMagic() error {
	start, err := in.read(len(magic))
	if !strings.HasPrefix(magic, string(start)) {
		return invalid("it does not come from semctl backup")
	}
	if err != nil {
		return err
	}

	version, err := in.read(1)
	if err != nil {
		return err
	}
	if version[0] != format {
		return invalid("it has format %d, and this release reads format %d", version[0], format)
	}
	return nil
}

func (in *reader) readChunk() (Chunk, error) {
	data, err := in.read(u32Size)
	if err != nil {
		return Chunk{}, err
	}
	size := binary.LittleEndian.Uint32(data)
	if size > MaxChunk {
		return Chunk{}, invalid("a chunk has %d bytes", size)
	}

	data, err = in.read(int(size))
	if err != nil {
		return Chunk{}, err
	}
	chunk, err := ParseChunk(data)
	if err != nil {
		return Chunk{}, err
	}
	if chunk.Start != in.next {
		return Chunk{}, invalid("chunk %d is missing", in.next.Index)
	}
	in.next = chunk.End

	if chunk.Kind == Last {
		if err := in.readEnd(); err != nil {
			return Chunk{}, err
		}
	}
	return chunk, nil
}

// readEnd returns an error unless the input has ended. It does not touch in.buf, which holds the last chunk.
func (in *reader) readEnd() error {
	_, err := io.ReadFull(in.r, make([]byte, 1))
	if errors.Is(err, io.EOF) {
		return nil
	}
	if err == nil {
		return invalid("other data follows its end")
	}
	return err
}
