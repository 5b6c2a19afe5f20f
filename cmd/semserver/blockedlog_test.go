package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// blockedLog is a log whose reader has stopped. It continues when resume is closed.
type blockedLog struct {
	resume chan struct{}
	out    io.Writer
}

func (l blockedLog) Write(line []byte) (int, error) {
	<-l.resume
	return l.out.Write(line)
}

func TestServerServesAndStopsWhileItsLogIsBlocked(t *testing.T) {
	socket := t.TempDir() + "/s"
	log := blockedLog{make(chan struct{}), io.Discard}
	defer close(log.resume)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	status := make(chan int, 1)
	args := strings.Fields(freePorts + "--log-level=debug --unix=" + socket + " --data-dir=" + t.TempDir())
	go func() { status <- run(ctx, args, nil, io.Discard, log) }()

	var c net.Conn
	testutil.Until(t, "the server listens", func() bool {
		c, _ = net.Dial("unix", socket)
		return c != nil
	})
	defer c.Close()
	c.SetDeadline(time.Now().Add(testutil.Timeout))
	c.Write(resptest.Encode(nil, "AUTH", "nobody", "wrong")) // logs a warning
	c.Write(resptest.Encode(nil, "SEM.CREATE", "s", 1))
	c.Write(resptest.Encode(nil, "QUIT"))
	replies, _ := io.ReadAll(c)
	equal(t, "replies with OK", bytes.Count(replies, []byte("+OK")), 2)

	stop()
	select {
	case got := <-status:
		equal(t, "exit status", got, exitOK)
	case <-time.After(testutil.Timeout):
		t.Fatal("the server does not stop")
	}
}
