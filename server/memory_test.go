package server

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/socket"
	"github.com/semserver/semserver/semaphore"
)

const testBufferLimit = 1 << 20

func withSmallBufferLimit(c *Config) {
	c.Buffers = bufferlimit.New(testBufferLimit, slog.New(slog.DiscardHandler), nil)
}

// addLongHolders gives semaphore k a listing of about 100 KiB.
func addLongHolders(c *client) {
	for i := range 100 {
		c.do(fmt.Sprintf("SEM.ACQUIRE k CAPACITY 100 HOLDER %01024d", i))
	}
}

func TestStalledClientsShareOneBufferLimit(t *testing.T) {
	const clients = 30
	text := strings.Repeat("x", 100<<10)
	var channels []string
	for i := range 100 {
		channels = append(channels, fmt.Sprintf("%01024d", i))
	}
	// With a longer label, most clients would get QUEUEFULL, and occupy too little to be disconnected.
	shortWait := request("SEM.ACQUIRE k WAIT 1 ASYNC tag LABEL " + text[:200])

	for name, attack := range map[string]struct {
		send  string
		reads bool
	}{
		"unread listings":            {send: strings.Repeat(request("SEM.HOLDERS k"), 256)},
		"unread listings in MULTI":   {send: "MULTI\n" + strings.Repeat("SEM.HOLDERS k\n", 5) + "EXEC\n"},
		"unread documentation":       {send: strings.Repeat(request("COMMAND DOCS"), 20)},
		"unfinished command":         {send: request("ECHO", text)[:len(text)]},
		"unfinished transaction":     {send: "MULTI\n" + strings.Repeat(request("ECHO", text[:4096]), 25), reads: true},
		"input behind a wait":        {send: request("SEM.ACQUIRE k WAIT 1000") + strings.Repeat("PING\n", 20_000)},
		"subscriptions":              {send: "SUBSCRIBE " + strings.Join(channels, "\nSUBSCRIBE ") + "\n", reads: true},
		"unfetched results of waits": {send: strings.Repeat(shortWait, 150), reads: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r *testServer) {
				neighbor := r.pipe(t)
				addLongHolders(neighbor)
				listing := neighbor.do("SEM.HOLDERS k")

				var attackers []*client
				for range clients {
					c := r.pipe(t).noTimeout()
					attackers = append(attackers, c)
					go c.Conn.Write([]byte(strings.Repeat(" ", 32) + "\n" + attack.send)) // the first read is short
					if attack.reads {
						go c.r.Discard(1 << 30)
					}
					synctest.Wait()
				}
				time.Sleep(200 * time.Millisecond)
				synctest.Wait()

				if connected := len(r.allConns()); connected > clients*2/3 {
					t.Errorf("%d of %d stalled clients are still connected", connected-1, clients)
				}
				neighbor.send("SEM.RENEW k h LEASE 5").want(":5\r\n")
				if got := neighbor.do("SEM.HOLDERS k"); len(got) != len(listing) {
					t.Errorf("the listing has %d bytes, want %d", len(got), len(listing))
				}

				for _, c := range attackers {
					c.Close()
				}
				time.Sleep(time.Second)
				if used := r.cfg.Buffers.Used(); used != 0 {
					t.Errorf("%d bytes are charged after the stalled clients have left", used)
				}
			}, withSmallBufferLimit)
		})
	}
}

func TestListingsWaitForEachOther(t *testing.T) {
	const fullPages = maxRowsInProgress / semaphore.MaxCount
	const busy = "-BUSY too many listings are in progress; retry later\r\n"
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t)
		c.do("SEM.CREATE k 1")

		// The backend blocks in the first listings, and in nothing else.
		var calls atomic.Int64
		resume := make(chan struct{})
		r.fake.before = func() {
			if calls.Add(1) <= fullPages {
				<-resume
			}
		}
		var slow []*client
		for range fullPages {
			slow = append(slow, r.pipe(t).send("SEM.HOLDERS k COUNT 1000"))
		}
		synctest.Wait()

		began := time.Now()
		c.raw(request("SEM.RENEW k h LEASE 5") + request("SEM.HOLDERS k")).want(":5\r\n")
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the renewal waited for %v", waited)
		}
		c.want(busy)
		c.send("CLIENT LIST").want(busy)
		c.raw("MULTI\nSEM.DELETE k\nSEM.SCAN 0\nEXEC\n").want("+OK\r\n+QUEUED\r\n+QUEUED\r\n" + busy)

		// Clients that do not read their pages no longer hold up the next listing.
		c.send("SEM.SCAN 0")
		close(resume)
		c.want("*2\r\n$1\r\n0\r\n*1\r\n$1\r\nk\r\n")
		for _, c := range slow {
			c.want("*2\r\n$1\r\n0\r\n*0\r\n")
		}
	})
}

func TestUnfetchedResultsPreventNewWaits(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t)
		c.do("SEM.CREATE k 0")
		text := strings.Repeat("x", semaphore.MaxName)
		wait := request("SEM.ACQUIRE", "k", "WAIT", "1", "ASYNC", text, "LABEL", text, "GROUP", text, "HOLDER", text, "OWNER", text)

		for waits := 0; strings.HasPrefix(c.raw(wait).reply(), "+WAITING"); waits++ {
			if waits > bufferlimit.DefaultLimit/len(wait) {
				t.Fatalf("the server has kept the results of %d waits", waits)
			}
			r.fake.endLastWait("k", semaphore.Reply{})
		}

		c.raw(wait).want("-QUEUEFULL this connection's long waits or unfetched results do not fit into --max-buffer-bytes\r\n")
		c.do("SEM.POLL 0")
		c.raw(wait).want("+WAITING 1\r\n")
	})
}

func TestPipelinesShareTheBufferLimitWhileTheBackendIsSlow(t *testing.T) {
	const clients = 100
	inBubble(t, func(t *testing.T, r *testServer) {
		resume := make(chan struct{})
		r.fake.before = func() { <-resume }
		var all []*client
		for range clients {
			c := r.pipe(t).noTimeout()
			all = append(all, c)
			go c.Conn.Write([]byte(strings.Repeat(" ", 32) + "\n" + strings.Repeat("SEM.RENEW k h\n", semaphore.MaxBatch)))
		}
		synctest.Wait()

		inFlight := 0
		for _, c := range r.allConns() {
			inFlight += len(c.batch.calls)
		}
		if most := (testBufferLimit/2 + clients*(freeBytes+2*callMemory)) / callMemory; inFlight > most {
			t.Errorf("%d requests wait for the backend, want at most %d", inFlight, most)
		}

		// A large transaction cannot be split, and a small one needs no reservation.
		tx := r.pipe(t).noTimeout().send("MULTI").want("+OK\r\n")
		for range semaphore.MaxBatch {
			tx.send("SEM.RENEW k h").want("+QUEUED\r\n")
		}
		tx.send("EXEC").want("-" + errNoMemory.Error() + "\r\n")
		tx.raw("MULTI\nPING\nEXEC\n").want("+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n")

		// The pipelines were only slowed down.
		close(resume)
		for _, c := range all {
			c.want(strings.Repeat("-"+semaphore.ErrNoSemaphore.Error()+"\r\n", semaphore.MaxBatch))
		}
		synctest.Wait()
		if used := r.cfg.Buffers.Used(); used != 0 {
			t.Errorf("%d bytes are still counted", used)
		}
	}, withSmallBufferLimit)
}

func TestSilentClientIsNotChargedForItsLastCommand(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		r.pipe(t).do("ECHO", strings.Repeat("x", 100<<10))
		synctest.Wait()

		if used := r.cfg.Buffers.Used(); used != 0 {
			t.Errorf("%d bytes are charged", used)
		}
	}, withSmallBufferLimit)
}

func TestOwnReservationIsNoObstacle(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.admit(socket.New(&replayConn{}, nil))
		defer r.unregister(c)
		defer c.endReservation()

		if !c.reserve(testBufferLimit/4) || !c.reserve(testBufferLimit) {
			t.Error("a connection was refused memory because of its own reservation")
		}
	}, withSmallBufferLimit)
}
