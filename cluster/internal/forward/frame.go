package forward

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/semserver/semserver/fsm"
)

// frameKind is the type of a frame. A frame is its length (u32, excluding itself), its kind (u8) and a
// body. Numbers are little-endian.
type frameKind byte

const (
	frameTerm    frameKind = 1 // from the leader, first: term u64
	frameProcess frameKind = 2 // from the follower, in reply: process u64
	frameBatch   frameKind = 3 // from the follower: a batch, encoded as in a log entry
	frameReplies frameKind = 4 // from the leader: first sequence number u64 | count u32 | replies
	frameEvents  frameKind = 5 // from the leader: outcomes of waits
	frameLeave   frameKind = 6 // from the follower: it shuts down
	framePing    frameKind = 7 // from both
)

const (
	// frameLength is the size of a frame's length field, and frameHeader that of the length and the kind.
	frameLength = 4
	frameHeader = frameLength + 1
	// repliesHeader is the size of the numbers that precede the replies in a frameReplies.
	repliesHeader = 8 + 4
	// maxFrame is the longest frame that is accepted. Memory is allocated as the bytes arrive.
	maxFrame = 64 << 20
	// maxReplies is the longest frame of replies that the leader sends. It drops a longer one, and the follower
	// computes those replies itself when it applies the entry.
	maxReplies = 8 << 20
	// chunkBytes is how much of a frame is read or written before the deadline is renewed.
	chunkBytes = 64 << 10
)

var errMalformed = errors.New("malformed frame")

// appendFrame appends a frame to dst. appendBody is nil for an empty body.
func appendFrame(dst []byte, kind frameKind, appendBody func(dst []byte) []byte) []byte {
	start := len(dst)
	dst = append(dst, 0, 0, 0, 0, byte(kind)) // the length is not known yet
	if appendBody != nil {
		dst = appendBody(dst)
	}
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(dst)-start-frameLength))
	return dst
}

// appendReplies appends the body of a frameReplies. It stops once the body exceeds maxReplies, because
// stream.queue drops such a frame.
func appendReplies(dst []byte, b fsm.BatchResult) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, b.First)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(b.Replies)))
	limit := len(dst) + maxReplies
	for _, r := range b.Replies {
		dst = fsm.AppendReply(dst, r)
		if len(dst) > limit {
			break
		}
	}
	return dst
}

// readFrame reads the next frame that is not a ping into buffer, which grows as needed. It calls progress
// before it reads a chunk, and for each ping.
func readFrame(r *bufio.Reader, buffer []byte, progress func()) (frameKind, []byte, error) {
	for {
		var head [frameHeader]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return 0, nil, err
		}
		length := binary.LittleEndian.Uint32(head[:])
		if length < 1 || length > maxFrame {
			return 0, nil, fmt.Errorf("%w: %d bytes", errMalformed, length)
		}
		kind := frameKind(head[frameLength])
		bodySize := int(length) - 1 // the length includes the kind

		// Read in chunks. A corrupt length then cannot cause a huge allocation, and progress can extend the deadline
		// while a long frame arrives.
		body := buffer[:0]
		for len(body) < bodySize {
			progress()
			start := len(body)
			chunk := min(bodySize-start, chunkBytes)
			body = slices.Grow(body, chunk)[:start+chunk]
			if _, err := io.ReadFull(r, body[start:]); err != nil {
				return 0, nil, err
			}
		}

		if kind != framePing {
			return kind, body, nil
		}
		progress()
	}
}

// decodeReplies decodes the body of a frameReplies for a process.
func decodeReplies(body []byte, process uint64) (fsm.BatchResult, error) {
	if len(body) < repliesHeader {
		return fsm.BatchResult{}, errMalformed
	}
	first := binary.LittleEndian.Uint64(body)
	count := binary.LittleEndian.Uint32(body[8:])
	replies, err := fsm.DecodeReplies(body[repliesHeader:], int(count))
	return fsm.BatchResult{Process: process, First: first, Replies: replies}, err
}
