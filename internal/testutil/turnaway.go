package testutil

import (
	"io"
	"net"
	"sync"
	"testing"
)

// RejectingServer returns the address of a server that takes no client: it says these words as an error and closes, whatever
// it is sent.
func RejectingServer(t testing.TB, words string) string {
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
			_, _ = io.WriteString(c, "-"+words+"\r\n") // it is closed either way
			_ = c.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		accepting.Wait()
	})
	return l.Addr().String()
}
