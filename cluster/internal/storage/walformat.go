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

// The segment format of raft-wal 0.4.0, which exports no way to verify a segment.
//
//	segment  file header, then one batch per write
//	batch    entry frames, an optional index frame, a commit frame
//	frame    type (byte 0), payload length (bytes 4 to 7), payload padded to a multiple of 8 bytes
//
// There are three types of frames:
//
//   - An entry frame holds one Raft log entry. The payload starts with the log index and the term as varints,
//     and ends with the entry's extensions and a timestamp.
//   - An index frame lists the offsets of all entries. It seals the segment: no batch may follow.
//   - A commit frame has no payload. Its length field holds the CRC-32C of the batch up to this frame.
const (
	fileHeaderLen   = 32
	frameHeaderLen  = 8
	frameAlignment  = 8
	maxTimestampLen = 16
	// framePeekLen covers a frame header, and the log index and term of an entry.
	framePeekLen = frameHeaderLen + 2*binary.MaxVarintLen64
)

var errBrokenBatch = errors.New("broken batch")

// batch describes one write to a segment.
type batch struct {
	size       int64  // in bytes
	entries    uint64 // 0 if the batch only seals the segment
	firstIndex uint64 // log index of the first entry
	lastTerm   uint64 // term of the last entry
	indexStart int64  // offset of the index frame's payload within the batch; 0 without an index frame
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

// readBatch reads and verifies the next batch. It returns errBrokenBatch if r does not start with a complete batch.
func readBatch(r *bufio.Reader, atFileStart bool) (batch, error) {
	var b batch
	if atFileStart {
		// The checksum of the first batch covers the file header too.
		if err := b.consume(r, fileHeaderLen); err != nil {
			return b, err
		}
	}

	for {
		// EOF is not an error yet: the input may end with a commit frame, which is shorter than framePeekLen.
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
			// Reject a commit frame with nothing before it, which raft-wal never writes. The checksum of no bytes is
			// 0, so a stray type byte followed by zeros would otherwise pass as a batch.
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

// addEntry counts an entry, given the first bytes of its payload. It tolerates garbage, because the batch's
// checksum has not been verified yet.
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

// startsBatch reports whether data starts with the first entry of a batch. [wal.StoreLogs] marks that entry by
// appending the node's random salt to its extensions.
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
