package storage

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/hashicorp/raft-wal/segment"
)

// The segment format of raft-wal 0.4.2, which exports no way to verify a segment.
//
// A segment is a file header followed by batches, one per write. A batch consists of entry frames, an
// index frame if it seals the segment, and a commit frame. A frame header holds the type in byte 0 and
// the payload length in bytes 4 to 7; payloads are padded to 8 bytes. A commit frame has no payload, and
// its length field holds the CRC-32C of everything since the previous commit frame. An entry's payload
// starts with its index and term as varints, and ends with its extensions and a timestamp.
const (
	fileHeaderLen   = 32
	frameHeaderLen  = 8
	maxTimestampLen = 16
)

var errBrokenBatch = errors.New("broken batch")

// batch describes one write to a segment.
type batch struct {
	size       int64
	entries    uint64
	firstIndex uint64
	lastTerm   uint64
	indexStart int64 // offset of the index frame's payload within the batch, or 0
}

func payloadLen(header []byte) int64 { return int64(binary.LittleEndian.Uint32(header[4:])) }

// readBatch reads and verifies the next batch. The first batch of a segment includes the file header. It
// returns errBrokenBatch if the input does not start with a complete batch.
func readBatch(r *bufio.Reader, first bool) (b batch, err error) {
	var sum uint32
	consume := func(n int64) {
		for b.size += n; n > 0 && err == nil; {
			var p []byte
			p, err = r.Peek(int(min(n, int64(r.Size()))))
			sum = crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), p)
			_, _ = r.Discard(len(p)) // cannot fail after Peek
			n -= int64(len(p))
		}
	}
	if first {
		consume(fileHeaderLen)
	}
	for err == nil {
		var frame []byte
		if frame, err = r.Peek(frameHeaderLen + 2*binary.MaxVarintLen64); len(frame) < frameHeaderLen {
			break
		}
		if errors.Is(err, io.EOF) {
			err = nil // a commit frame can end the input
		}
		switch {
		case frame[0] == segment.FrameEntry:
			b.addEntry(frame[frameHeaderLen:])
		case frame[0] == segment.FrameIndex:
			b.indexStart = b.size + frameHeaderLen
		case frame[0] == segment.FrameCommit && b.size > 0 && binary.LittleEndian.Uint32(frame[4:]) == sum:
			consume(frameHeaderLen)
			return b, err
		default:
			return b, errBrokenBatch
		}
		consume(frameHeaderLen + (payloadLen(frame)+7)&^7)
	}
	if errors.Is(err, io.EOF) {
		err = errBrokenBatch
	}
	return b, err
}

func (b *batch) addEntry(payload []byte) {
	index, n := binary.Uvarint(payload)
	b.lastTerm, _ = binary.Uvarint(payload[max(n, 0):])
	if b.entries++; b.entries == 1 {
		b.firstIndex = index
	}
}

// startsBatch reports whether data starts with an entry frame that carries the salt.
func startsBatch(data, salt []byte) bool {
	if len(data) < frameHeaderLen || data[0] != segment.FrameEntry {
		return false
	}
	end := frameHeaderLen + payloadLen(data)
	return end <= int64(len(data)) && bytes.Contains(data[max(0, int(end)-maxTimestampLen-len(salt)):end], salt)
}
