package stream

import "sync"

// BufferSize is the size of pooled read and write buffers. One holds a pipeline of about 60 commands.
const BufferSize = 8 << 10

// bufferPool shares buffers among connections, so that idle connections need none.
type bufferPool struct {
	pool sync.Pool
}

// get returns an empty buffer.
func (p *bufferPool) get() []byte {
	if b, ok := p.pool.Get().(*[BufferSize]byte); ok {
		return b[:0]
	}
	return make([]byte, 0, BufferSize)
}

// put returns a buffer to the pool, unless it has grown.
func (p *bufferPool) put(b []byte) {
	if cap(b) == BufferSize {
		p.pool.Put((*[BufferSize]byte)(b[:BufferSize]))
	}
}
