package stream

import (
	"net"
	"sync"
	"time"
)

// waker lets other goroutines wake a stream's goroutine, whether it is blocked in a read from the socket or on
// the woken channel. It interrupts a read by moving the deadline into the past.
//
// A wake-up carries no information: the goroutine checks everything that may have changed.
type waker struct {
	socket net.Conn
	woken  chan struct{} // capacity 1; holds a wake-up until the goroutine takes it

	mu      sync.Mutex
	reading bool // between beginRead and endRead. Only then may wake change the read deadline.
}

// wake interrupts the current or the next read or sleep. It does not block, and any goroutine may call it.
func (w *waker) wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case w.woken <- struct{}{}:
	default:
		return // a wake-up is already pending, and interrupts the read
	}
	if w.reading {
		w.socket.SetReadDeadline(longAgo())
	}
}

// beginRead lets wake interrupt the read that follows. Call it after setting the read deadline.
func (w *waker) beginRead() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reading = true
	if len(w.woken) > 0 {
		w.socket.SetReadDeadline(longAgo())
	}
}

// endRead consumes the pending wake-up, and reports whether there was one. If so, the socket's read deadline is now
// longAgo.
func (w *waker) endRead() (woken bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reading = false
	select {
	case <-w.woken:
		return true
	default:
		return false
	}
}

// longAgo returns a deadline that interrupts a blocked read.
func longAgo() time.Time { return time.Unix(1, 0) }
