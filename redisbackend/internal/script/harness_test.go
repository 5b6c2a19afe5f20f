package script

import (
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/semaphore"
)

// fixture is a real Redis with the library, whose clock the test controls. Its semaphore is called "k".
type fixture struct {
	testing.TB
	redis   *redis.Client
	library *Library
	layout  *Layout
	limits  semaphore.Limits
	now     time.Time
	tickets uint64
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{TB: t, library: NewLibrary(), limits: semaphore.DefaultLimits(), now: time.Unix(1_800_000_000, 0)}
	f.redis = redis.NewClient(&redis.Options{Addr: redisd.Run(t).Addr, Protocol: 2, ReadTimeout: -1})
	t.Cleanup(func() { f.redis.Close() })
	f.layout, _ = NewLayout("", false)
	f.loadLibrary()
	return f
}

// source returns the library for a test. Its time jumps, so a silence does not close the gate.
func (f *fixture) source() string {
	return strings.Replace(withTestClock(f.library.Source), "      end_silence(known)\n", "", 1)
}

// loadLibrary loads the library with a new gate.
func (f *fixture) loadLibrary() { f.raw("FUNCTION", "LOAD", "REPLACE", f.source()) }

// withTestClock makes the library take the time from an extra last argument, in microseconds.
func withTestClock(source string) string {
	return strings.NewReplacer(
		"local LIBRARY =", "local test_clock\nlocal LIBRARY =",
		"  Keys.bind(keys)\n", "  test_clock = table.remove(arguments)\n  Keys.bind(keys)\n",
		"    Call.read_clock()\n", "    test_clock = table.remove(arguments)\n    Call.read_clock()\n",
		"redis.call('TIME')", "{0, test_clock}",
	).Replace(source)
}

// raw sends a command straight to Redis.
func (f *fixture) raw(args ...any) any {
	f.Helper()
	value, err := f.redis.Do(f.Context(), args...).Result()
	if err != nil && err != redis.Nil {
		f.Fatal(err)
	}
	return value
}

func (f *fixture) advance(d time.Duration) { f.now = f.now.Add(d) }

func (f *fixture) equal(got, want any) {
	f.Helper()
	if !reflect.DeepEqual(got, want) {
		f.Fatalf("got  %+v\nwant %+v", got, want)
	}
}

func (f *fixture) wantPermits(free, held int64) {
	f.Helper()
	f.equal([]any{f.raw("LLEN", "k:permits"), f.raw("ZCARD", "k:holders")}, []any{free, held})
}

func (f *fixture) wantQueue(holders ...string) {
	f.Helper()
	f.equal(fmt.Sprint(f.raw("ZRANGE", "k:queue", 0, -1)), fmt.Sprint(holders))
}

// checkKeys looks for entries that a holder or a waiter has left behind in the private keys.
func (f *fixture) checkKeys() {
	f.Helper()
	const findLeftovers = `
if #redis.call('ZDIFF', 2, 'k:leases', 'k:holders') > 0 then
  return 'a lease has no holder'
end
if redis.call('HLEN', 'k:waiters') ~= redis.call('ZCARD', 'k:queue') + redis.call('ZCARD', 'k:absent') then
  return 'a waiter is neither queued nor absent, or both'
end
if redis.call('EXISTS', 'k:holders') == 0 and redis.call('EXISTS', 'k:grants', 'k:slots', 'k:capacities') > 0 then
  return 'a key has outlived the last holder'
end`
	f.equal(f.raw("EVAL", findLeftovers, 0), nil)
}

// server plays a semserver. It sends heartbeats from the moment that it has had a waiter.
type server struct {
	*fixture
	caller  Caller
	session *Session
	call    Call
	waiting bool
	reply   *Reply // the last one

	tokenFloor int64 // what checkTokens has seen
}

func (f *fixture) server(id string) *server {
	caller := Caller{ID: id, Library: f.library, Layout: f.layout, Limits: f.limits, ReplyTTL: time.Hour}
	call := Call{Deadline: math.MaxInt64, Admitted: true, Watermark: ":writes:" + id}
	return &server{fixture: f, caller: caller, session: caller.NewSession("k"), call: call}
}

// setup returns two servers and a semaphore.
func setup(t testing.TB, capacity int64) (a, b *server) {
	f := newFixture(t)
	a, b = f.server("a"), f.server("b")
	a.want("nil", semaphore.Create{Capacity: capacity})
	return a, b
}

func (s *server) send(c Call) (*Reply, error) { return s.sendCommand(s.session.Command(&c), c.Ops) }

func (s *server) sendCommand(command []any, ops []*Op) (*Reply, error) {
	texts, err := s.redis.Do(s.Context(), append(command, s.now.UnixMicro())...).StringSlice()
	if err != nil {
		return nil, err
	}
	return ParseReply(texts, ops)
}

// nextCall returns the server's next call. A request can also be a complete *Op.
func (s *server) nextCall(requests ...any) Call {
	if s.waiting {
		s.call.Acknowledged = s.call.Number
	}
	s.call.Number++
	s.call.Ops = nil
	for _, request := range requests {
		op, ok := request.(*Op)
		if !ok {
			s.tickets++
			op = &Op{Request: request, Ticket: s.tickets}
		}
		s.call.Ops = append(s.call.Ops, op)
	}
	return s.call
}

// do makes the next call.
func (s *server) do(requests ...any) []Result {
	s.Helper()
	var err error
	if s.reply, err = s.send(s.nextCall(requests...)); err != nil {
		s.Fatal(err)
	}
	for _, result := range s.reply.Results {
		if _, queued := result.Value.(Queued); queued {
			s.waiting = true
		}
	}
	return s.reply.Results
}

// complete sends requests until all are executed and no work is left, as a key worker does. It returns their results
// without the events.
func (s *server) complete(requests ...any) (results []Result) {
	s.Helper()
	for range 10_000 {
		unexecuted := requests[len(results):]
		for _, result := range s.do(unexecuted[:min(len(unexecuted), MaxOps)]...) {
			if !result.Event {
				results = append(results, result)
			}
		}
		if len(results) == len(requests) && !s.reply.Unfinished && s.reply.NextCall != 0 {
			return results
		}
	}
	s.Fatalf("the work never ends; %d of %d requests were executed", len(results), len(requests))
	return nil
}

// want makes a call and compares a summary of its results. Events start with "!", and grants read holder@slot.
func (s *server) want(want string, requests ...any) {
	s.Helper()
	var words []string
	for _, r := range s.do(requests...) {
		word := strings.Trim(fmt.Sprint(r.Value), "<>")
		switch value := r.Value.(type) {
		case *semaphore.Grant:
			word = fmt.Sprint(value.Holder, "@", value.Slot())
		case Queued, Requeue, Deleted:
			word = reflect.TypeOf(value).Name()
		}
		if r.Err != nil {
			word = strings.Fields(r.Err.Error())[0]
		}
		if r.Event {
			word = "!" + word
		}
		words = append(words, word)
	}
	s.equal(strings.Join(words, " "), want)
}

func (s *server) grant(request semaphore.Acquire) *semaphore.Grant {
	return s.do(request)[0].Value.(*semaphore.Grant)
}

func (s *server) info() *semaphore.Info { return s.do(semaphore.Inspect{})[0].Value.(*semaphore.Info) }

func (s *server) holders() []semaphore.HolderRow {
	return s.do(semaphore.Holders{Count: 100, WithSlots: true})[0].Value.(*semaphore.HolderPage).Rows
}

// pass advances the clock by whole seconds, with a call after each.
func (s *server) pass(d time.Duration) {
	for range d / time.Second {
		s.advance(time.Second)
		s.do()
	}
}

// hangUp returns the Leave of a holder whose acquire is the latest request.
func (f *fixture) hangUp(holder string) Leave {
	return Leave{Holder: holder, Ticket: f.tickets, KeepPosition: true}
}

func resize(capacity int64) semaphore.Resize {
	return semaphore.Resize{Capacity: semaphore.SomeInt(capacity)}
}

func withQuarantine(d time.Duration) semaphore.Resize {
	return semaphore.Resize{Settings: semaphore.Settings{Quarantine: semaphore.Some(d)}}
}

func acquire(holder string) semaphore.Acquire { return semaphore.Acquire{Holder: holder, Permits: 1} }
func release(holder string) semaphore.Release { return semaphore.Release{Holder: holder} }

func withCapacity(holder string, capacity int64) semaphore.Acquire {
	return semaphore.Acquire{Holder: holder, Permits: 1, Create: true, Capacity: capacity}
}

func wait(holder string) semaphore.Acquire {
	return semaphore.Acquire{Holder: holder, Permits: 1, Wait: time.Hour}
}

func waitFor(permits int64, holder string) semaphore.Acquire {
	return semaphore.Acquire{Holder: holder, Permits: permits, Wait: time.Hour}
}
