package fsm

import (
	"encoding/binary"
	"fmt"

	"github.com/semserver/semserver/semaphore"
)

// BatchHeader describes a batch. The leader copies batches into entries unchanged.
type BatchHeader struct {
	Process  uint64 // of the node
	First    uint64 // sequence number of the first request: the i-th has the ticket {Process, First+i}
	Requests int
}

// AppendBatch appends the header of a batch. The caller appends its requests, encoded by AppendRequest,
// which take size bytes.
func AppendBatch(dst []byte, h BatchHeader, limits semaphore.Limits, size int) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, h.Process)
	dst = binary.LittleEndian.AppendUint64(dst, h.First)
	dst = appendNumbers(dst, int64(limits.DefaultLease), int64(limits.DefaultIdle),
		int64(limits.MaxWaiters), int64(limits.MaxWaitersAll), int64(limits.MaxSemaphores))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(size))
	return binary.LittleEndian.AppendUint32(dst, uint32(h.Requests))
}

// CheckBatch decodes a batch without executing it. The leader must check each batch that it receives, because
// an undecodable entry would stop every node.
func CheckBatch(data []byte) (BatchHeader, error) {
	r := &reader{rest: alias(data)}
	b := r.batch()
	if err := r.end(); err != nil {
		return BatchHeader{}, fmt.Errorf("fsm: batch: %w", err)
	}
	for range b.Requests {
		b.requests.skipRequest()
	}
	if err := b.requests.end(); err != nil {
		return BatchHeader{}, fmt.Errorf("fsm: batch: request: %w", err)
	}
	return b.BatchHeader, nil
}

// batch is a batch whose requests are not decoded yet.
type batch struct {
	BatchHeader
	limits   semaphore.Limits
	requests reader
}

func (r *reader) batch() batch {
	b := batch{BatchHeader: BatchHeader{Process: r.u64(), First: r.u64()}}
	b.limits = semaphore.Limits{
		DefaultLease: r.duration(), DefaultIdle: r.duration(),
		MaxWaiters: r.int(), MaxWaitersAll: r.int(), MaxSemaphores: r.int(),
	}
	size, count := r.u32(), r.u32()
	b.requests.rest = r.take(int(size))
	if uint64(count) > uint64(len(b.requests.rest)) {
		r.fail("more requests than bytes")
	}
	b.Requests = int(count)
	return b
}

// skipRequest decodes and discards a request, without allocating for the frequent kinds.
func (r *reader) skipRequest() {
	switch kind := r.byte(); kind {
	case kindAcquire:
		r.acquire()
	case kindRelease:
		r.release()
	case kindRenew:
		r.renew()
	default:
		r.request(kind)
	}
}
