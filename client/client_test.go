package client

import (
	"testing"
	"time"
)

func TestParseAddr(t *testing.T) {
	for addr, want := range map[string]string{
		"sem1": "sem1:7360", " sem1:1 ": "sem1:1", "::1": "[::1]:7360", "[::1]": "[::1]:7360", "/s": "/s", "unix:/s": "/s",
		"": "", "7360": "", ":1": "", "h:0": "", "h:x": "", "unix:s": "", "redis://h:1": "",
	} {
		if got, err := ParseAddr(addr); got != want || (err != nil) != (want == "") {
			t.Errorf("ParseAddr(%q) = %q, %v; want %q", addr, got, err, want)
		}
	}
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	for _, config := range []Config{{Addrs: []string{""}}, {Username: "u"}, {MaxConns: -1}} {
		if _, err := New(config); err == nil {
			t.Errorf("New(%+v) succeeded", config)
		}
	}
}

func TestCloseEndsPermitsAndWaits(t *testing.T) {
	f := setup(t)
	c := connect(t, f.addr)
	p := acquire(t, c)
	waiter := start(t.Context(), t, c, Wait(time.Minute))
	f.await("waiters", 1)

	c.Close()

	waiter(ErrClosed)
	wantErr(t, p.Err(), ErrClosed)
	start(t.Context(), t, c)(ErrClosed)
	f.await("waiters", 0)
	wantEqual(t, "in_use", f.info("in_use"), 1)
}
