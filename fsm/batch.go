package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/semserver/semserver/semaphore"
)

// The format of a batch, in the notation of codec.go:
//
//	batchMessage message | size of the requests u32 | requests

// batchMessageSize is the room that AppendBatch reserves for a batchMessage. A larger one only costs an allocation.
const batchMessageSize = 168

// AppendBatch appends the header of a batch. The caller must then append the requests, encoded by AppendRequest. size
// is their total length in bytes.
func AppendBatch(dst []byte, h BatchHeader, limits semaphore.Limits, size int) []byte {
	header := &batchMessage{BatchHeader: h, limits: limits}
	dst = slices.Grow(dst, batchMessageSize+2*u32Size+size)
	dst = appendMessage(dst, header)
	return binary.LittleEndian.AppendUint32(dst, uint32(size))
}

// CheckBatch decodes a batch without executing it. The leader must check each batch that it receives, because
// an undecodable entry would stop every node.
func CheckBatch(data []byte) (BatchHeader, error) {
	r := borrow(data)
	b := r.batch()
	if err := r.end(); err != nil {
		return BatchHeader{}, fmt.Errorf("fsm: batch: %w", err)
	}

	for i := 0; i < b.Requests && b.requests.err == nil; i++ {
		b.requests.skipRequest()
	}
	if err := b.requests.end(); err != nil {
		return BatchHeader{}, fmt.Errorf("fsm: batch: request: %w", err)
	}
	return b.BatchHeader, nil
}

// batch is a batch whose requests are not decoded yet.
type batch struct {
	batchMessage
	requests reader
}

func (r *reader) batch() *batch {
	b := new(batch)
	r.message(&b.batchMessage)
	b.requests.rest = r.sized()

	// Apply allocates b.Requests replies before it decodes any request, so the count must be plausible. Each request
	// takes at least one byte.
	if b.Requests < 0 || b.Requests > len(b.requests.rest) {
		r.fail(errors.New("more requests than bytes"))
	}
	return b
}
