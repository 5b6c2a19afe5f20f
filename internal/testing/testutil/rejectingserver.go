package testutil

import (
	"io"
	"net"
	"sync"
	"testing"
)

// RejectingServer starts a server that sends an error to each new connection and closes it, and returns its address.
func RejectingServer(t testing.TB, message string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "-"+message+"\r\n") // it is closed either way
			_ = c.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		accepting.Wait()
	})
	return l.Addr().String()
}
