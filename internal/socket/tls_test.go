package socket

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// newPort returns a port whose handshakes call compute, unless it is nil.
func newPort(t *testing.T, compute func()) *TLS {
	files := testutil.NewAuthority(t).Issue(t, "semserver")
	cert, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
	if err != nil {
		t.Fatal(err)
	}

	config := &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true}
	if compute != nil {
		config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			compute()
			return nil, nil
		}
	}
	return NewTLS(func() *tls.Config { return config })
}

// pipe returns both ends of a connection in memory.
func pipe(t *testing.T, port *TLS) (client net.Conn, c *Conn) {
	client, accepted := net.Pipe()
	t.Cleanup(func() { client.Close() })
	return client, New(accepted, port)
}

// handshake runs both sides of a handshake, and returns the client's end.
func handshake(t *testing.T, c *Conn, raw net.Conn) *tls.Conn {
	client := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
	done := make(chan error)
	go func() { done <- client.Handshake() }()
	if err := errors.Join(c.Handshake(t.Context()), <-done); err != nil {
		t.Error(err)
	}
	return client
}

func TestHandshakesLeaveCPUsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var computing atomic.Int64
		resume := make(chan struct{})
		port := newPort(t, func() {
			computing.Add(1)
			<-resume
		})
		slots := cap(port.computing)

		// Neither a handshake that has failed nor one whose client has stopped may keep a slot.
		for range slots {
			client, c := pipe(t, port)
			go client.Write([]byte{handshakeRecord, 9, 9, 0xff, 0xff})
			go io.Copy(io.Discard, client)
			c.Handshake(t.Context())

			client, c = pipe(t, port)
			go c.Handshake(t.Context())
			client.Write([]byte{handshakeRecord})
		}

		var wg sync.WaitGroup
		for range slots + 3 {
			client, c := pipe(t, port)
			wg.Go(func() { handshake(t, c, client) })
		}
		synctest.Wait()
		if got := int(computing.Load()); got != slots {
			t.Errorf("%d handshakes compute at once, want %d", got, slots)
		}

		close(resume)
		wg.Wait()
	})
}

func TestHandshakeSizeIsLimited(t *testing.T) {
	client, c := pipe(t, newPort(t, nil))
	record := append([]byte{handshakeRecord, 3, 1, 0x40, 0}, make([]byte, 0x4000)...)
	copy(record[5:], []byte{1, 0, 0xff, 0xff}) // a ClientHello of 64 KiB
	go client.Write(bytes.Repeat(record, 10))

	if err := c.Handshake(t.Context()); !errors.Is(err, errHandshakeTooLarge) {
		t.Errorf("got %v, want %v", err, errHandshakeTooLarge)
	}
}

func TestPlaintextClientLosesNoInput(t *testing.T) {
	client, c := pipe(t, newPort(t, nil))
	go func() {
		io.WriteString(client, "first ")
		io.WriteString(client, "second")
		client.Close()
	}()

	if err := c.Handshake(t.Context()); !errors.Is(err, ErrPlaintext) {
		t.Errorf("got %v, want ErrPlaintext", err)
	}
	if got, _ := io.ReadAll(c); string(got) != "first second" {
		t.Errorf("read %q", got)
	}
}

// crypto/tls writes during a read if the client asks for a key update.
func TestReadExtendsWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raw, c := pipe(t, newPort(t, nil))
		c.SetWriteTimeout(time.Minute)
		client := handshake(t, c, raw)
		time.Sleep(time.Hour)

		go io.WriteString(client, "x")
		c.Read(make([]byte, 1))

		if left := time.Until(c.writeDeadline); left != time.Minute {
			t.Errorf("the write deadline is in %v, want a minute", left)
		}
	})
}
