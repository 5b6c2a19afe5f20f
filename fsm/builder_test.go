package fsm

import (
	"encoding/binary"
	"unsafe"

	"github.com/semserver/semserver/semaphore"
)

// beginBatch begins a section, to which Add appends requests one by one.
func (b *Entry) beginBatch(process, first uint64, limits semaphore.Limits) {
	b.Add(AppendBatch(nil, BatchHeader{Process: process, First: first}, limits, 0))
}

// addRequests appends count encoded requests to the last section.
func (b *Entry) addRequests(requests []byte, count int) {
	r := reader{rest: unsafe.String(&b.data[batchHeader], len(b.data)-batchHeader)}
	last := r.batch()
	for len(r.rest) > 0 {
		last = r.batch()
	}
	counts := b.data[len(b.data)-len(last.requests.rest)-sectionCounts:]
	length, number := binary.LittleEndian.Uint32(counts), binary.LittleEndian.Uint32(counts[4:])
	binary.LittleEndian.PutUint32(counts, length+uint32(len(requests)))
	binary.LittleEndian.PutUint32(counts[4:], number+uint32(count))
	b.Add(requests)
}
