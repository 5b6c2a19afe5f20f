package httpapi

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/semaphore"
)

func withConns(limit int) func(*Config) { return func(c *Config) { c.MaxConns = limit } }

func withBuffers(limit int) func(*Config) {
	return func(c *Config) { c.Buffers = bufferlimit.New(limit, slog.New(slog.DiscardHandler), nil) }
}

func (f *fixture) waiters() int64 {
	synctest.Wait()
	return f.Backend.Do([]semaphore.Request{semaphore.Inspect{Key: "s"}})[0].Value.(*semaphore.Info).Waiters
}

// pollUntilBusy starts long polls on the full semaphore s until one is rejected, and returns how many were queued.
func (f *fixture) pollUntilBusy(address, login string) int64 {
	f.Helper()
	f.from = address
	start := f.waiters()
	for {
		before := f.waiters()
		poll := f.send("POST "+sem+`/acquire {"wait_ms":600000}`, login)
		if f.waiters() == before {
			poll.want(503, "BUSY")
			return before - start
		}
	}
}

func TestLongPollsAreSharedBetweenAddresses(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		f.queue(0)

		first := f.pollUntilBusy("127.0.0.1", admin)
		second := f.pollUntilBusy("127.0.0.2", admin)

		if first != 20 || second != 10 {
			t.Errorf("got %d and %d of 40 long polls, want 20 and 10", first, second)
		}
	}, withConns(80))
}

func TestUserWithManyAddressesLeavesLongPollsToOthers(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		f.queue(0)

		for i := range 20 {
			f.pollUntilBusy(fmt.Sprint("127.0.1.", i), admin)
		}
		greedy := f.waiters()
		other := f.pollUntilBusy("127.0.1.0", work)

		if greedy != 32 || other != 4 {
			t.Errorf("got %d and %d of 40 long polls, want 32 and 4", greedy, other)
		}
	}, withConns(80))
}

func TestFreePermitNeedsNoLongPoll(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		f.queue(0)
		f.pollUntilBusy("127.0.0.1", admin)

		f.send(`POST /v1/semaphores/t/acquire {"wait_ms":9000000000000}`, admin).want(400, "WAIT")
		f.send(`POST /v1/semaphores/t/acquire {"wait_ms":600000}`, admin).want(200)
	})
}

// keepAlive opens a connection that stays open after its first request.
func (f *fixture) keepAlive(login string) exchange {
	f.Helper()
	e := exchange{f.connect(), f.T, "whoami"}
	e.whoAmI(login)
	return e
}

func (e exchange) whoAmI(login string) {
	e.t.Helper()
	fmt.Fprintf(e, "GET /v1/whoami HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n", login)
	e.want(200)
}

func TestConnectionFloodEvictsOnlyItsOwnConnections(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		otherUser := f.keepAlive(work)
		f.from = "127.0.0.2"
		otherAddress := f.keepAlive(admin)

		f.from = "127.0.0.1"
		for range 50 {
			f.keepAlive(admin)
		}
		for i := range 50 {
			f.from = fmt.Sprint("127.0.1.", i)
			f.connect() // a stranger
		}

		otherUser.whoAmI(work)
		otherAddress.whoAmI(admin)
	}, withConns(16))
}

func TestFloodOfReadsDoesNotStarveOthers(t *testing.T) {
	for name, c := range map[string]struct {
		floodAddresses int
		otherLogin     string
	}{
		"another address": {1, admin},
		"another user":    {100, view},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeTime(t, func(f *fixture) {
				f.backendDelay = time.Second
				for i := range 100 {
					f.from = fmt.Sprint("127.0.1.", i%c.floodAddresses)
					go io.Copy(io.Discard, f.send("GET "+sem, admin))
					synctest.Wait()
				}

				f.from = "127.0.0.2"
				f.send("GET "+sem, c.otherLogin).want(200)

				time.Sleep(time.Minute)
				synctest.Wait()
			}, withConns(200))
		})
	}
}

// fillListing gives s holders, each of which takes about 3 KiB in a listing.
func (f *fixture) fillListing(holders int) {
	f.Do([]semaphore.Request{semaphore.Resize{Key: "s", Capacity: semaphore.SomeInt(int64(holders))}})
	for i := range holders {
		text := fmt.Sprintf("%01000d", i)
		f.Do([]semaphore.Request{semaphore.Acquire{Key: "s", Holder: text, Label: text, Group: text, Permits: 1, Lease: time.Hour}})
	}
}

func TestUnreadResponsesStayWithinTheBufferLimit(t *testing.T) {
	for _, path := range []string{sem + "/holders", sem + "/holders?cached=true", "/metrics"} {
		withFakeTime(t, func(f *fixture) {
			f.fillListing(100)
			for i := range 50 {
				f.Do([]semaphore.Request{semaphore.Create{Key: fmt.Sprint("other", i), Capacity: 1}})
			}

			var unread []exchange
			for range 40 {
				unread = append(unread, f.send("GET "+path, admin))
				time.Sleep(100 * time.Millisecond)
			}
			f.send("GET "+path, admin).want(200)

			wantClosed(t, unread[0])
			if used := f.api.cfg.Buffers.Used(); used == 0 || used > 1<<20 {
				t.Errorf("%s: %d bytes are charged, want up to 1 MiB", path, used)
			}

			time.Sleep(2 * writeTimeout)
			if used := f.api.cfg.Buffers.Used(); used != 0 {
				t.Errorf("%s: %d bytes are charged after all clients are gone", path, used)
			}
		}, withConns(100), withBuffers(1<<20))
	}
}

func TestLargeUnfinishedBodyNeedsALoginAndCountsTowardTheBufferLimit(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		announce := func(login string) exchange {
			e := exchange{f.connect(), f.T, "acquire"}
			fmt.Fprintf(e, "POST %s/acquire HTTP/1.1\r\nHost: localhost\r\n%s\r\n", sem, login)
			fmt.Fprintf(e, "Expect: 100-continue\r\nContent-Length: %d\r\n\r\n", maxBodyBytes)
			return e
		}

		announce("X-No-Login: 1").want(401)

		announce(admin).want(100)
		if used := f.api.cfg.Buffers.Used(); used != maxRequestMemory {
			t.Errorf("%d bytes are charged, want %d", used, maxRequestMemory)
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		isCached := func(path string) bool {
			f.send("GET "+path, admin).want(200)
			before := f.backendCalls.Load()
			f.send("GET "+path, admin).want(200)
			return f.backendCalls.Load() == before
		}
		f.fillListing(200)

		if isCached(sem + "/holders?cached=true&count=200") {
			t.Error("a large response was cached")
		}

		// Each URI is new, and its response takes more than 400 KiB.
		page := func(zeros int) string {
			return sem + "/holders?cached=true&count=" + strings.Repeat("0", zeros) + "135"
		}
		for i := range maxCacheBytes / (400 << 10) {
			f.send("GET "+page(i), admin).want(200)
		}
		if isCached(page(100)) {
			t.Error("a response was added to the full cache")
		}

		time.Sleep(2 * cacheLifetime)
		if !isCached(page(100)) {
			t.Error("the cache stays full after its entries have expired")
		}
	})
}

func TestPageOfHoldersIsLimited(t *testing.T) {
	withFakeTime(t, func(f *fixture) {
		f.fillListing(maxRows + 1)

		for _, path := range []string{"/holders", "/overview"} {
			_, text := f.send("GET "+sem+path+"?count=1000", admin).read()
			if got := strings.Count(text, `"holder":`); got != maxRows {
				t.Errorf("%s: got %d rows, want %d", path, got, maxRows)
			}
		}
		f.send("GET "+sem+"/holders?count=1000", admin).want(200, "next_cursor")
	})
}

func TestConsoleIgnoresRanges(t *testing.T) {
	newFixture(t, users).send("GET /assets/console.js", "Range: bytes=0-0,1-1").want(200)
}
