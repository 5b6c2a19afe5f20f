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
	frameAlignment  = 8
	maxTimestampLen = 16
	// framePeekLen covers a frame header, and the index and term of an entry.
	framePeekLen = frameHeaderLen + 2*binary.MaxVarintLen64
)

var errBrokenBatch = errors.New("broken batch")

// batch describes one write to a segment.
type batch struct {
	size       int64  // in bytes
	entries    uint64 // 0 if the batch only seals the segment
	firstIndex uint64
	lastTerm   uint64
	indexStart int64  // offset of the index frame's payload within the batch, or 0
	checksum   uint32 // CRC-32C of the bytes that were read so far
}

// lengthField returns bytes 4 to 7 of a frame header.
func lengthField(header []byte) uint32 { return binary.LittleEndian.Uint32(header[4:]) }

// frameLen returns the length of an entry or index frame, with its header and padding.
func frameLen(header []byte) int64 {
	payload := int64(lengthField(header))
	padded := (payload + frameAlignment - 1) / frameAlignment * frameAlignment
	return frameHeaderLen + padded
}

// readBatch reads and verifies the next batch. The first batch of a segment includes the file header. It
// returns errBrokenBatch if the input does not start with a complete batch.
func readBatch(r *bufio.Reader, first bool) (batch, error) {
	var b batch
	if first {
		if err := b.consume(r, fileHeaderLen); err != nil {
			return b, err
		}
	}

	for {
		// A short result is fine, because a commit frame can end the input.
		frame, err := r.Peek(framePeekLen)
		if err != nil && !errors.Is(err, io.EOF) {
			return b, err
		}
		if len(frame) < frameHeaderLen {
			return b, errBrokenBatch
		}

		switch frame[0] {
		case segment.FrameEntry:
			b.addEntry(frame[frameHeaderLen:])
		case segment.FrameIndex:
			b.indexStart = b.size + frameHeaderLen
		case segment.FrameCommit:
			if b.size == 0 || lengthField(frame) != b.checksum {
				return b, errBrokenBatch
			}
			err := b.consume(r, frameHeaderLen)
			return b, err
		default:
			return b, errBrokenBatch
		}

		if err := b.consume(r, frameLen(frame)); err != nil {
			return b, err
		}
	}
}

// consume reads n bytes, and adds them to the batch's size and checksum.
func (b *batch) consume(r *bufio.Reader, n int64) error {
	table := crc32.MakeTable(crc32.Castagnoli) // cached by the package
	for n > 0 {
		chunk, err := r.Peek(int(min(n, int64(r.Size()))))
		if errors.Is(err, io.EOF) {
			return errBrokenBatch
		}
		if err != nil {
			return err
		}

		b.checksum = crc32.Update(b.checksum, table, chunk)
		b.size += int64(len(chunk))
		n -= int64(len(chunk))
		_, _ = r.Discard(len(chunk)) // cannot fail after Peek
	}
	return nil
}

// addEntry counts the entry that starts with payload. The payload may be garbage, which the checksum reveals later.
func (b *batch) addEntry(payload []byte) {
	index, n := binary.Uvarint(payload)
	n = max(n, 0) // negative after an overflow
	term, _ := binary.Uvarint(payload[n:])

	if b.entries == 0 {
		b.firstIndex = index
	}
	b.entries++
	b.lastTerm = term
}

// startsBatch reports whether data starts with an entry frame that carries the salt.
func startsBatch(data, salt []byte) bool {
	if len(data) < frameHeaderLen || data[0] != segment.FrameEntry {
		return false
	}
	end := frameHeaderLen + int64(lengthField(data))
	if end > int64(len(data)) {
		return false
	}

	// The salt is followed only by the timestamp, whose length varies.
	start := max(0, int(end)-maxTimestampLen-len(salt))
	return bytes.Contains(data[start:end], salt)
}
