package semhttp

import (
	"errors"
	"io"
	"net/http"
	"sync"
)

const (
	// maxReadAhead is how much of its body a waiting request holds in memory.
	maxReadAhead = 32 << 10

	// maxReadAheadTotal is how much the waiting requests of one Limiter hold together.
	maxReadAheadTotal = 32 << 20

	// firstReadAhead is the first buffer for a body of unknown length. It doubles as needed.
	firstReadAhead = 1 << 10
)

func hasHTTP1Body(r *http.Request) bool { return r.ProtoMajor == 1 && r.ContentLength != 0 }

// readAhead starts to read the body of a waiting request, so that net/http notices if the caller hangs up. It returns
// the request to use from now on, and a function to call once when the wait is over.
func (l *Limiter) readAhead(r *http.Request) (_ *http.Request, stop func()) {
	// HTTP/2 reports a hang-up by itself. Reading only a part of a large body would not help.
	if !hasHTTP1Body(r) || r.ContentLength > maxReadAhead {
		return r, func() {}
	}

	body := &readAheadBody{ReadCloser: r.Body, limiter: l, reading: true}
	body.changed.L = &body.mu
	size := firstReadAhead
	if r.ContentLength > 0 {
		size = int(r.ContentLength)
	}

	// Read on another goroutine, because a caller may wait for the response before it sends the rest. After stop, the
	// goroutine ends with its current read. If nobody waits for that read, net/http interrupts it when the handler returns.
	go body.fill(size)

	r = r.WithContext(r.Context()) // a shallow copy, because a handler must not change its request
	r.Body = body
	return r, body.stop
}

// bodyHasArrived reports whether readAhead has read the whole body.
func bodyHasArrived(r *http.Request) bool {
	body, ok := r.Body.(*readAheadBody)
	if !ok {
		return false
	}
	body.mu.Lock()
	defer body.mu.Unlock()
	return errors.Is(body.err, io.EOF)
}

// readAheadBody is a request body whose first bytes are read before anybody asks for them.
type readAheadBody struct {
	io.ReadCloser // the original body; only fill reads it while reading is set
	limiter       *Limiter

	mu       sync.Mutex
	changed  sync.Cond // signals a change of buffer or reading
	buffer   []byte    // the bytes that fill has read; only fill changes it, and only by appending
	consumed int       // Invariant: Read has returned buffer[:consumed].
	reading  bool      // fill is running
	err      error     // the error that ended fill, such as io.EOF
	stopped  bool      // the wait is over
	reserved int64     // this body's part of limiter.readAheadBytes; 0 once stopped
}

// fill reads until the body ends, no more memory is allowed, or the wait is over. The first buffer has size bytes.
func (b *readAheadBody) fill(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for !b.stopped && b.err == nil {
		if len(b.buffer) == cap(b.buffer) {
			if !b.grow(size) {
				break
			}
			size = min(2*size, maxReadAhead)
		}

		// Read does not touch the free part of the buffer, so it can return the earlier bytes in the meantime.
		free := b.buffer[len(b.buffer):cap(b.buffer)]
		b.mu.Unlock()
		n, err := b.ReadCloser.Read(free)
		b.mu.Lock()

		b.buffer = b.buffer[:len(b.buffer)+n]
		b.err = err
		b.changed.Broadcast()
	}

	b.reading = false
	b.changed.Broadcast()
}

// grow enlarges the buffer to size bytes. It returns false if that adds nothing, or if the Limiter has no memory left.
// The caller holds b.mu.
func (b *readAheadBody) grow(size int) bool {
	extra := int64(size - cap(b.buffer))
	if extra <= 0 {
		return false
	}
	total := b.limiter.readAheadBytes.Add(extra)
	if total > maxReadAheadTotal {
		b.limiter.readAheadBytes.Add(-extra)
		return false
	}

	b.reserved += extra
	b.buffer = append(make([]byte, 0, size), b.buffer...)
	return true
}

// stop makes fill return after its current read. The buffer no longer counts toward the total, because the request no longer waits.
func (b *readAheadBody) stop() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = true
	b.limiter.readAheadBytes.Add(-b.reserved)
	b.reserved = 0
}

// Read returns the bytes that were read ahead, and then the rest of the body.
func (b *readAheadBody) Read(p []byte) (int, error) {
	n, err := b.readBuffered(p)
	if n > 0 || err != nil || len(p) == 0 {
		return n, err
	}
	return b.ReadCloser.Read(p)
}

// readBuffered returns what fill has read. If p is not empty, 0 and no error mean that fill has ended, and that the rest
// must be read from the original body.
func (b *readAheadBody) readBuffered(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.consumed == len(b.buffer) && b.reading {
		b.changed.Wait()
	}

	n := copy(p, b.buffer[b.consumed:])
	b.consumed += n
	if b.consumed < len(b.buffer) {
		return n, nil
	}
	return n, b.err
}
