package forward

import (
	"bufio"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/semserver/semserver/internal/wakeup"
)

const (
	// pingInterval is how often each end shows that it is alive.
	pingInterval = 200 * time.Millisecond
	// ioTimeout is how long the other end may take to accept a chunk, and how long the leader may be silent.
	ioTimeout = time.Second
	// handshakeTimeout limits the wait for the first frame.
	handshakeTimeout = 2 * time.Second
	// maxUnsent is how many bytes may wait for a slow reader before the stream is aborted.
	maxUnsent = 64 << 20
)

// stream is one end of the connection between a follower and the leader. Any goroutine may queue frames without
// blocking. The owner reads, and must call close.
type stream struct {
	conn net.Conn
	in   *bufio.Reader
	wake chan struct{} // capacity 1: frames are queued
	done chan struct{} // closed by abort
	once sync.Once     // for abort
	wg   sync.WaitGroup

	mu     sync.Mutex
	unsent []byte // queued frames

	writeMu sync.Mutex // held while writing; taken before mu
	spare   []byte     // an empty buffer that replaces unsent during a write
}

func newStream(conn net.Conn) *stream {
	s := &stream{
		conn: conn,
		in:   bufio.NewReaderSize(conn, chunkBytes),
		wake: make(chan struct{}, 1),
		done: make(chan struct{}),
	}
	s.wg.Go(s.writeLoop)
	return s
}

// queue adds a frame to the next write. It drops replies that exceed maxReplies.
func (s *stream) queue(kind frameKind, appendBody func(dst []byte) []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()

	withFrame := appendFrame(s.unsent, kind, appendBody)
	frameSize := len(withFrame) - len(s.unsent)
	if kind == frameReplies && frameSize > maxReplies {
		return // the follower computes these replies when it applies the entry
	}

	s.unsent = withFrame
	if len(s.unsent) > maxUnsent {
		s.abort()
	}
}

func (s *stream) queueNumber(kind frameKind, n uint64) {
	s.queue(kind, func(dst []byte) []byte { return binary.LittleEndian.AppendUint64(dst, n) })
}

// readNumber reads the first frame of a stream.
func (s *stream) readNumber(want frameKind) (uint64, error) {
	s.conn.SetReadDeadline(time.Now().Add(handshakeTimeout))
	defer s.conn.SetReadDeadline(time.Time{})
	kind, body, err := readFrame(s.in, nil, func() {})
	if err != nil {
		return 0, err
	}
	if kind != want || len(body) != 8 {
		return 0, errMalformed
	}
	return binary.LittleEndian.Uint64(body), nil
}

// flush writes the queued frames in the background.
func (s *stream) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.unsent) > 0 {
		wakeup.Notify(s.wake)
	}
}

func (s *stream) writeLoop() {
	ping := time.NewTicker(pingInterval)
	defer ping.Stop()
	for {
		select {
		case <-s.done:
			return
		case <-s.wake:
		case <-ping.C:
			s.queue(framePing, nil)
		}
		s.writeQueued()
	}
}

// writeQueued writes the queued frames, and aborts the stream if that fails.
func (s *stream) writeQueued() {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()

	// Swap the buffers, so that frames can be queued during the write.
	s.mu.Lock()
	out := s.unsent
	s.unsent = s.spare
	s.mu.Unlock()
	s.spare = nil

	for chunk := range slices.Chunk(out, chunkBytes) {
		s.conn.SetWriteDeadline(time.Now().Add(ioTimeout))
		if _, err := s.conn.Write(chunk); err != nil {
			s.abort()
			return
		}
	}

	if cap(out) <= chunkBytes { // do not keep the memory of a burst
		s.spare = out[:0]
	}
}

// abort closes the connection. It is idempotent and does not block.
func (s *stream) abort() {
	s.once.Do(func() {
		close(s.done)
		s.conn.Close()
	})
}

// close aborts the stream and waits for its goroutines.
func (s *stream) close() {
	s.abort()
	s.wg.Wait()
}
