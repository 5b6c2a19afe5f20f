package backupfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

const (
	magic = "semserver backup\n"
	// format is the version of the framing. The version of the items is Summary.Version.
	format = 1

	// MaxChunk is the largest chunk, in bytes. It bounds the work that a restore adds to one log entry.
	MaxChunk = 64 << 10

	u32Size    = 4
	headerSize = 1 + 2*u32Size
	// maxPayload is what remains of a chunk beside its header and its checksum.
	maxPayload = MaxChunk - headerSize - u32Size
)

// ErrInvalid is wrapped by every error about the content of a file or a chunk.
var ErrInvalid = errors.New("not a valid backup")

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Summary describes a backup. It is encoded field by field, so a change needs a new format.
type Summary struct {
	Version    int64 // of the state machine that encoded the items
	Created    int64 // Unix milliseconds
	Clock      int64 // the state machine's time, to which the times in the items refer
	LastToken  int64 // the highest fencing token so far
	TokenLead  int64 // how far the tokens may be ahead of the wall clock, in microseconds
	Semaphores int64
	Holders    int64
	InUse      int64 // permits
}

// Kind is the role of a chunk.
type Kind byte

// The kinds of chunk, in the order in which they appear.
const (
	First Kind = 1 + iota
	Middle
	Last
)

// Position is a place between two chunks. The zero value is the start of a backup.
type Position struct {
	Index    uint32 // of the next chunk
	Checksum uint32 // of the previous chunk
}

// Chunk is a verified part of a backup. Its slices point into the data that it was parsed from.
type Chunk struct {
	Data    []byte // the whole chunk
	Kind    Kind
	Start   Position // Invariant: it is zero exactly if Kind is First.
	End     Position
	Summary Summary // of a First or Last chunk
	Items   []byte  // of a Middle chunk
}

// ParseChunk verifies and decodes one chunk. The caller must check that its Start is the End of the previous one.
func ParseChunk(data []byte) (Chunk, error) {
	if len(data) < headerSize+u32Size || len(data) > MaxChunk {
		return Chunk{}, invalid("a chunk has %d bytes", len(data))
	}
	body := data[:len(data)-u32Size]
	sum := checksum(body)
	if sum != binary.LittleEndian.Uint32(data[len(body):]) {
		return Chunk{}, invalid("checksum mismatch")
	}

	c := Chunk{Data: data, Kind: Kind(body[0])}
	c.Start.Index = binary.LittleEndian.Uint32(body[1:])
	c.Start.Checksum = binary.LittleEndian.Uint32(body[1+u32Size:])
	c.End = Position{Index: c.Start.Index + 1, Checksum: sum}
	if (c.Kind == First) != (c.Start == Position{}) {
		return Chunk{}, invalid("chunk %d is out of order", c.Start.Index)
	}

	payload := body[headerSize:]
	switch c.Kind {
	case Middle:
		c.Items = payload
	case First, Last:
		n, err := binary.Decode(payload, binary.LittleEndian, &c.Summary)
		if err != nil || n != len(payload) {
			return Chunk{}, invalid("the summary has %d bytes", len(payload))
		}
	default:
		return Chunk{}, invalid("unknown kind of chunk")
	}
	return c, nil
}

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }
