package stream

import (
	"errors"
	"os"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/socket"
)

const (
	// maxReadAhead is how much input a stream buffers while its commands are not being executed.
	maxReadAhead = 64 << 10
	// pollInterval is how often Watch polls the socket once it has buffered maxReadAhead.
	pollInterval = 100 * time.Millisecond
	// releaseBufferAfter is how long an idle stream keeps its read buffer. Without a buffer, the next command costs an
	// extra system call (see reader.fill), so a busy stream should keep it.
	releaseBufferAfter = time.Second
)

// Port is what the streams of a server share. It must not be copied or changed after its first use.
type Port struct {
	// RequestTimeout limits the time to log in, and to send one command. Zero means no timeout.
	RequestTimeout time.Duration

	pool bufferPool
}

// Stream is the Redis protocol on one socket. Any goroutine may call Wake, Abort and LastRead. The other methods belong
// to the goroutine that serves it.
type Stream struct {
	port   *Port
	socket *socket.Conn
	waker  waker
	in     reader
	out    Writer

	readErr  error // set once there is no more input to read; Next still returns the commands in the buffer
	writeErr error // set once a write has failed; the socket is then closed
	unseen   bool  // ReadAvailable has added input that Next has not looked at, so Read need not wait for more

	readDeadline time.Time    // as set on the socket. Setting it costs as much as parsing a command.
	loggedOutAt  time.Time    // when the client connected, or lost its login
	partialSince time.Time    // when the current incomplete command began, or zero
	lastRead     atomic.Int64 // when input last arrived, in Unix milliseconds
}

// New returns a stream that writes RESP2.
func New(sock *socket.Conn, port *Port) *Stream {
	s := &Stream{
		port:        port,
		socket:      sock,
		waker:       waker{socket: sock, woken: make(chan struct{}, 1)},
		in:          reader{pool: &port.pool, unauthenticated: true},
		out:         Writer{pool: &port.pool},
		loggedOutAt: time.Now(),
	}
	s.lastRead.Store(s.loggedOutAt.UnixMilli())
	return s
}

// Next returns the next command in the read buffer, or nil if none is complete. It does not read from the socket. The
// arguments are valid until the next call that can read, which includes Gone. After an error, which is in Redis's
// wording, the input cannot be parsed any further.
//
// A client that is not logged in has stricter limits, and must log in within Port.RequestTimeout. For such a client,
// Next does not skip an empty command, such as a blank line, but returns an empty slice.
func (s *Stream) Next(loggedIn bool) ([][]byte, error) {
	// The time to log in starts only when the client loses its login. Otherwise it could stay forever by repeating RESET.
	if !loggedIn && !s.in.unauthenticated {
		s.loggedOutAt = time.Now()
	}
	s.in.unauthenticated = !loggedIn

	args, err := s.in.readCommand()
	if args == nil {
		s.unseen = false
		return nil, err
	}
	s.partialSince = time.Time{}
	return args, nil
}

// CommandSize returns the bytes on the wire of the command that Next has just returned.
func (s *Stream) CommandSize() int { return s.in.commandSize() }

// HasInput reports whether the read buffer holds anything that Next has not returned.
func (s *Stream) HasInput() bool { return !s.in.empty() }

// InLongPipeline reports whether small commands have filled the read buffer, so that more of them are probably waiting.
func (s *Stream) InLongPipeline() bool { return s.in.full() && s.in.buffered() < BufferSize }

// Deadline returns the time at which a silent client is to be disconnected, or zero for never. If the client is logged
// in, call it only when Next has returned nil.
func (s *Stream) Deadline() time.Time {
	now := time.Now()

	// Next clears partialSince after each command. Clear it here too, because a blank line is no command.
	if s.in.empty() {
		s.partialSince = time.Time{}
	} else if s.partialSince.IsZero() {
		s.partialSince = now
	}

	timeout := s.port.RequestTimeout
	switch {
	case timeout > 0 && s.in.unauthenticated:
		return s.loggedOutAt.Add(timeout)
	case timeout > 0 && !s.partialSince.IsZero():
		return s.partialSince.Add(timeout)
	}
	return time.Time{}
}

// Shrink frees a read buffer that has grown, unless it still holds input. Call it before Memory and a blocking read.
func (s *Stream) Shrink() { s.in.shrink() }

// HasUnseenInput reports whether ReadAvailable or Gone has added input since Next last returned nil.
func (s *Stream) HasUnseenInput() bool { return s.unseen }

// Read blocks until the read buffer has new input, or until a wake-up, for which it returns false. At the deadline, which
// may be zero, it returns [os.ErrDeadlineExceeded]. Any other error is final. An idle stream returns its
// buffer to the pool meanwhile.
func (s *Stream) Read(deadline time.Time) (gotInput bool, err error) {
	if s.unseen {
		s.unseen = false
		return true, nil
	}
	if err := s.Err(); err != nil {
		return false, err
	}

	// A client that stays silent for a while between commands will probably be idle for a long time. Release its buffer
	// before waiting any longer.
	if s.in.buf != nil && s.in.empty() {
		releaseAt := socket.CoarseDeadline(s.readDeadline, time.Now(), releaseBufferAfter)
		if deadline.IsZero() || releaseAt.Before(deadline) {
			gotInput, err := s.readOnce(releaseAt)
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				return gotInput, err
			}
			s.in.release()
		}
	}
	return s.readOnce(deadline)
}

// readOnce reads from the socket once, and has the results of Read.
func (s *Stream) readOnce(deadline time.Time) (gotInput bool, err error) {
	if deadline != s.readDeadline {
		s.readDeadline = deadline
		s.socket.SetReadDeadline(deadline)
	}

	s.waker.beginRead()
	n, err := s.in.fill(s.socket)
	woken := s.waker.endRead()
	if woken {
		s.readDeadline = longAgo() // the waker has set it
	}

	s.recordRead(n, err)
	switch {
	case n > 0:
		return true, nil // an error waits in readErr, so that the input is executed first
	case woken && s.readErr == nil:
		return false, nil
	}
	return false, err
}

// ReadAvailable adds the input that has already arrived to the read buffer, and reports whether there was any. It does
// not block.
func (s *Stream) ReadAvailable() bool {
	if s.Err() != nil {
		return false
	}

	n, err := s.in.fill(nonblocking{s.socket})
	s.recordRead(n, err)
	if n == 0 {
		return false
	}
	s.unseen = true
	return true
}

// nonblocking is an io.Reader that returns os.ErrDeadlineExceeded where a read would block.
type nonblocking struct{ socket *socket.Conn }

func (r nonblocking) Read(b []byte) (int, error) { return r.socket.ReadNow(b) }

func (s *Stream) recordRead(n int, err error) {
	if n > 0 {
		s.lastRead.Store(time.Now().UnixMilli())
	}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		s.readErr = err
	}
}

// Watch takes the place of Read while a command blocks. It buffers input for later, only to notice a disconnect at once.
// It returns after some input or a wake-up, and with a full buffer after pollInterval. It reports whether the client is
// still connected. An empty buffer goes back to the pool.
func (s *Stream) Watch() (connected bool) {
	if s.Err() != nil {
		return false
	}

	if s.in.buffered() < maxReadAhead {
		s.in.release()                 // the command may block for an hour
		_, _ = s.readOnce(time.Time{}) // without a deadline, every error is in readErr
		return s.readErr == nil
	}

	select {
	case <-s.waker.woken:
	case <-time.After(pollInterval):
	}

	// Do not set readErr, because the socket may hold more commands. A client that has only half-closed expects their
	// replies, and closing a socket with unread input would reset the connection.
	return !s.socket.PeerClosed()
}

// Gone reports whether the client has closed or half-closed the connection. It does not block.
func (s *Stream) Gone() bool {
	// Polling the socket is not enough for TLS, whose clients half-close with an encrypted message.
	for s.socket.UsesTLS() && s.in.buffered() < maxReadAhead {
		if !s.ReadAvailable() {
			return s.Err() != nil
		}
	}
	return s.Err() != nil || s.socket.PeerClosed()
}

// Err returns nil until a read or a write has found the connection closed.
func (s *Stream) Err() error {
	if s.writeErr != nil {
		return s.writeErr
	}
	return s.readErr
}

// Wake interrupts the current or the next Read or Watch. It does not block.
func (s *Stream) Wake() { s.waker.wake() }

// Abort closes the socket without blocking.
func (s *Stream) Abort() { s.socket.Abort() }

// LastRead returns when input last arrived.
func (s *Stream) LastRead() time.Time { return time.UnixMilli(s.lastRead.Load()) }

// Out returns the writer of the replies that Flush sends.
func (s *Stream) Out() *Writer { return &s.out }

// Flush sends the replies and empties the writer. It returns how many bytes the socket has taken. After an error, the
// socket is closed.
func (s *Stream) Flush() (written int, err error) {
	defer s.out.release()
	if s.writeErr != nil {
		return 0, s.writeErr
	}

	written, s.writeErr = s.socket.Write(s.out.buf)
	if s.writeErr != nil {
		s.socket.Abort()
	}
	return written, s.writeErr
}

// CanWrite reports whether no write has failed. A client that has closed only its sending side still reads replies.
func (s *Stream) CanWrite() bool { return s.writeErr == nil }

// Memory returns the size of the buffers that have grown beyond BufferSize. Every stream needs the pooled ones.
func (s *Stream) Memory() int { return grownSize(s.in.buf) + grownSize(s.out.buf) }

func grownSize(buffer []byte) int {
	if cap(buffer) <= BufferSize {
		return 0
	}
	return cap(buffer)
}
