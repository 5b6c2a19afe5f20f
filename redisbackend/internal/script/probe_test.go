package script

import (
	"testing"
	"time"

	"github.com/semserver/semserver/semaphore"
)

func TestProbeFindsWhatIsDue(t *testing.T) {
	idle := semaphore.Resize{Capacity: semaphore.SomeInt(1), Settings: semaphore.Settings{Idle: semaphore.Some(time.Second)}}
	persist := semaphore.Acquire{Holder: "x", Permits: 1, Lease: semaphore.Persist}
	for _, tt := range []struct {
		name    string
		prepare func(*server)
		due     bool
	}{
		{"unused", func(*server) {}, false},
		{"held", func(a *server) { a.do(idle, persist) }, false},
		{"held beyond the capacity", func(a *server) { a.do(persist, semaphore.Resize{Capacity: semaphore.SomeInt(0)}) }, false},
		{"idle", func(a *server) { a.do(idle) }, true},
		{"expired", func(a *server) { a.do(acquire("x")) }, true},
		{"abandoned queue", func(a *server) { a.do(persist, wait("y")) }, true},
		{"abandoned position", func(a *server) { a.do(persist, Revoke{Holder: "x", Ticket: a.tickets + 1, Arrival: 1}) }, true},
		{"surplus", func(a *server) { a.raw("RPUSH", "k:permits", "p") }, true},
		{"no state", func(a *server) { a.raw("DEL", "k:meta") }, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a, b := setup(t, 1)
			due := func() bool {
				a.advance(time.Minute)
				state := a.redis.HGet(t.Context(), "k:meta", StateField).Val()
				p := Probe{State(state), a.raw("LLEN", "k:permits").(int64), a.raw("ZCOUNT", "k:holders", a.now.UnixMilli(), "inf").(int64)}
				return a.raw("ZCARD", ":registry") == int64(1) && p.NeedsMaintenance(a.now)
			}
			tt.prepare(a)
			a.equal(due(), tt.due)
			for passes := 0; due(); passes++ {
				if b.persist(noCopy, Maintain{}); passes == 4 {
					t.Fatal("maintenance never ends")
				}
			}
		})
	}
}
