package stream

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/socket"
)

// inBubble runs a test in virtual time, with a stream on a connection in memory.
func inBubble(t *testing.T, test func(t *testing.T, s *Stream, client net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		client, accepted := net.Pipe()
		defer client.Close()
		test(t, New(socket.New(accepted, nil), &Port{}), client)
	})
}

// nextCommand reads until a command is complete, and returns its words.
func nextCommand(t *testing.T, s *Stream) string {
	t.Helper()
	for {
		args, err := s.Next(true)
		if args != nil {
			return string(bytes.Join(args, []byte(" ")))
		}
		if err == nil {
			_, err = s.Read(time.Time{})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestWakeInterruptsTheCurrentOrTheNextRead(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Stream, client net.Conn) {
		wantWoken := func() {
			t.Helper()
			if gotInput, err := s.Read(time.Time{}); gotInput || err != nil {
				t.Errorf("got %v and %v, want a wake-up", gotInput, err)
			}
		}

		s.Wake()
		wantWoken()

		time.AfterFunc(time.Minute, s.Wake)
		wantWoken()

		go io.WriteString(client, "PING\n")
		if got := nextCommand(t, s); got != "PING" {
			t.Errorf("after the wake-ups: got %q", got)
		}
	})
}

func TestIdleStreamHoldsNoBuffers(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Stream, client net.Conn) {
		go io.WriteString(client, "PING\n")
		go io.Copy(io.Discard, client)
		s.Out().Value(nextCommand(t, s))
		s.Flush()
		s.Next(true)

		if _, err := s.Read(time.Now().Add(2 * releaseBufferAfter)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}

		if s.in.buf != nil || s.out.buf != nil {
			t.Errorf("a silent stream keeps %d + %d bytes of buffer", cap(s.in.buf), cap(s.out.buf))
		}
	})
}

func TestWatchBuffersLimitedInputForLater(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Stream, client net.Conn) {
		go io.WriteString(client, strings.Repeat("PING\n", maxReadAhead))

		for began := time.Now(); time.Since(began) < time.Second; {
			if !s.Watch() {
				t.Fatal("the client is reported as gone")
			}
		}
		if got := s.Memory(); got != maxReadAhead {
			t.Errorf("%d bytes are buffered, want %d", got, maxReadAhead)
		}

		s.Abort()
		if s.Watch() {
			t.Error("the client is reported as connected after Abort")
		}
		if got := nextCommand(t, s); got != "PING" {
			t.Errorf("got %q", got)
		}
	})
}

func TestFlushReportsAPartialWrite(t *testing.T) {
	inBubble(t, func(t *testing.T, s *Stream, client net.Conn) {
		go func() {
			client.Read(make([]byte, 3))
			client.Close()
		}()
		s.Out().Value(OK)

		if written, err := s.Flush(); written != 3 || err == nil {
			t.Errorf("got %d and %v, want 3 bytes and an error", written, err)
		}
		if s.CanWrite() || !s.Gone() || s.Out().Len() != 0 {
			t.Error("the stream goes on after a failed write")
		}
	})
}
