//go:build unix

package resp

import (
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

func TestStale(t *testing.T) {
	c, err := Dialer{}.Dial(t.Context(), testutil.Serve(t, testutil.Replies(testutil.HangUp)).Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.Stale() {
		t.Error("a new connection is stale")
	}
	c.Queue("QUIT")
	c.Flush()
	testutil.Until(t, "the connection is stale", c.Stale)
}
