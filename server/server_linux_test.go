package server

import (
	"io"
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
