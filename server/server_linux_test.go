package server

import (
	"io"
	"strings"
	"sync"
	"testing"
)

// A reset would discard the replies that the kernel has not sent yet.
func TestShutdownWithUnreadInputSendsNoReset(t *testing.T) {
	r, executing := start(t), make(chan struct{})
	r.fake.before = func() {
		close(executing)
		<-r.running.Done()
	}
	c := r.dial(t).send("SEM.CREATE k 1")
	<-executing
	c.send("PING")
	if err := r.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); string(got) != "+OK\r\n" || err != nil {
		t.Errorf("got %q and error %v, want OK and a clean close", got, err)
	}
}

// Blank lines get no reply, so no failed write tells the server that the client has gone.
func TestDelayedPipelineEndsWithItsClient(t *testing.T) {
	r := start(t, withPassword, func(c *Config) { c.HandshakeTimeout = 0 })
	c := r.dial(t).raw(strings.Repeat("\n", 8000) + "PING\n")
	c.CloseWrite(t)
	if got := c.readToEOF(); got != "" {
		t.Errorf("got %q, want no reply", got)
	}
}

// The check for a disconnect before a grant reads the input of a TLS client.
func TestShutdownExecutesTheCommandsThatItHasRead(t *testing.T) {
	r := startTLS(t)
	c := r.dial(t)
	c.send("SEM.CREATE k 1").want("+OK\r\n")
	executing := make(chan struct{})
	r.fake.before = sync.OnceFunc(func() {
		close(executing)
		<-r.running.Done()
	})

	c.send("SEM.ACQUIRE k HOLDER a")
	<-executing
	c.send("SEM.RELEASE k a")
	if err := r.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}

	c.want(grantOf("a", 1) + ":1\r\n")
}
