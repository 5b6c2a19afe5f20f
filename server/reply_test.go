package server

import (
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

func TestWriteReply(t *testing.T) {
	acquire, create := semaphore.Acquire{Key: "k"}, semaphore.Create{Key: "k"}
	for _, c := range []struct {
		name  string
		call  command.Call
		reply semaphore.Reply
		want  string
	}{
		{"done", command.Call{Request: create}, semaphore.Reply{}, "+OK\r\n"},
		{"no permit", command.Call{Request: acquire}, semaphore.Reply{}, "*-1\r\n"},
		{"a lease of less than 1 ms is not reported as expired", command.Call{Request: acquire},
			semaphore.Reply{Value: &semaphore.Grant{Holder: "h", Token: 1 << 52, Lease: time.Microsecond, Slots: []semaphore.Range{{First: 3, Last: 3}}}},
			"*5\r\n$1\r\nh\r\n:4503599627370496\r\n:3\r\n:1\r\n:0\r\n"},
		{"a lease is rounded down", command.Call{Request: acquire},
			semaphore.Reply{Value: &semaphore.Grant{Holder: "h", Token: 1, Lease: 2999 * time.Microsecond}},
			"*5\r\n$1\r\nh\r\n:1\r\n:-1\r\n:2\r\n:0\r\n"},
		{"usage", command.Call{Request: create}, semaphore.Reply{Value: semaphore.Usage{Capacity: 2, InUse: 5}}, "*3\r\n:2\r\n:5\r\n:0\r\n"},
		{"an error", command.Call{Request: acquire}, semaphore.Reply{Err: semaphore.ErrQueueFull}, "-QUEUEFULL the queue has reached --max-waiters\r\n"},
		{"a wrapped error", command.Call{Request: acquire}, semaphore.Reply{Err: fmt.Errorf("step: %w", semaphore.ErrDown)}, "-CLUSTERDOWN no leader can be reached; the request was not applied\r\n"},
		{"an error is one line", command.Call{Request: acquire}, semaphore.Reply{Err: semaphore.Uncertain("a\r\n+OK")},
			"-UNCERTAIN holder a  +OK (outcome unknown): retry with this HOLDER, or send SEM.CANCEL and then SEM.RELEASE\r\n"},
		{"cursors are strings", command.Call{Request: create}, semaphore.Reply{Value: &semaphore.KeyPage{Next: 1<<64 - 1, Keys: []string{"\x00\r\n"}}},
			"*2\r\n$20\r\n18446744073709551615\r\n*1\r\n$3\r\n\x00\r\n\r\n"},
	} {
		conn := newTestConn()
		got := conn.out.Aside(func() { conn.writeReply(&c.call, c.reply) })
		if string(got) != c.want {
			t.Errorf("%s:\ngot  %q\nwant %q", c.name, got, c.want)
		}
	}
}
