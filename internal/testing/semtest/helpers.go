package semtest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semaphore"
)

// timeout bounds the wait for something that must happen. It is generous, for slow machines.
const timeout = testutil.Timeout

// long is a lease or wait that outlasts every test.
const long = 5 * time.Minute

// sem is one semaphore under test, as its clients use it.
type sem struct {
	*testing.T
	backend semaphore.Backend
	bounds  Bounds
	key     string
}

// do executes one request.
func (s *sem) do(r semaphore.Request) semaphore.Reply {
	s.Helper()
	replies := s.backend.Do([]semaphore.Request{r})
	if len(replies) != 1 {
		s.Fatalf("%T got %d replies, want 1", r, len(replies))
	}
	return replies[0]
}

// value executes a request that must succeed, and returns its value.
func value[V any](s *sem, r semaphore.Request) V {
	s.Helper()
	reply := s.do(r)
	v, ok := reply.Value.(V)
	if reply.Err != nil || !ok {
		s.Fatalf("%#v got %v, %v, want a %T", r, reply.Value, reply.Err, v)
	}
	return v
}

// wantRejected executes a request that must be answered with an error of this code.
func (s *sem) wantRejected(code semaphore.Code, r semaphore.Request) {
	s.Helper()
	s.wantCode(code, s.do(r))
}

func (s *sem) wantCode(code semaphore.Code, reply semaphore.Reply) {
	s.Helper()
	var refused *semaphore.Error
	if !errors.As(reply.Err, &refused) || refused.Code != code {
		s.Fatalf("got %v, %v, want error %s", reply.Value, reply.Err, code)
	}
	if reply.Value != nil {
		s.Fatalf("got the value %v with error %v, want none", reply.Value, reply.Err)
	}
}

func (s *sem) create(capacity int64, settings ...semaphore.Settings) {
	s.Helper()
	r := semaphore.Create{Key: s.key, Capacity: capacity}
	for _, given := range settings {
		r.Settings = given
	}
	s.mustCreate(r)
}

// mustCreate executes a Create that must succeed.
func (s *sem) mustCreate(r semaphore.Create) {
	s.Helper()
	if reply := s.do(r); reply.Err != nil || reply.Value != nil {
		s.Fatalf("%+v got %v, %v, want success", r, reply.Value, reply.Err)
	}
}

// request fills in the key of an Acquire, and defaults to one permit.
func (s *sem) request(r semaphore.Acquire) semaphore.Acquire {
	r.Key = s.key
	r.Permits = max(r.Permits, 1)
	return r
}

// grant executes an Acquire that must be granted at once.
func (s *sem) grant(r semaphore.Acquire) *semaphore.Grant {
	s.Helper()
	return s.wantGrant(s.do(s.request(r)), s.request(r))
}

// wantGrant checks that a reply is a well-formed grant to this request.
func (s *sem) wantGrant(reply semaphore.Reply, r semaphore.Acquire) *semaphore.Grant {
	s.Helper()
	g, ok := reply.Value.(*semaphore.Grant)
	if reply.Err != nil || !ok {
		s.Fatalf("%+v got %v, %v, want a grant", r, reply.Value, reply.Err)
	}
	equal(s, "holder", g.Holder, r.Holder)
	equal(s, "permits by slots", slotCount(g.Slots), r.Permits)
	if g.Token <= 0 || g.Token >= 1<<53 {
		s.Fatalf("token %d, want one in 1 … 2^53-1", g.Token)
	}
	if g.Lease <= 0 && g.Lease != semaphore.Persist {
		s.Fatalf("lease %v, want some left", g.Lease)
	}
	return g
}

// wantNoPermit executes an Acquire that must be answered at once with no permit.
func (s *sem) wantNoPermit(r semaphore.Acquire) {
	s.Helper()
	if reply := s.do(s.request(r)); reply.Value != nil || reply.Err != nil {
		s.Fatalf("%+v got %v, %v, want no permit", r, reply.Value, reply.Err)
	}
}

func (s *sem) release(holder string) int64 {
	s.Helper()
	return s.number(semaphore.Release{Key: s.key, Holder: holder})
}

func (s *sem) renew(holder string, lease time.Duration) int64 {
	s.Helper()
	return s.number(semaphore.Renew{Key: s.key, Holder: holder, Lease: lease})
}

func (s *sem) cancel(holder string) int64 {
	s.Helper()
	return s.number(semaphore.Cancel{Key: s.key, Holder: holder})
}

func (s *sem) check(g *semaphore.Grant) int64 {
	s.Helper()
	return s.number(semaphore.Check{Key: s.key, Holder: g.Holder, Token: g.Token})
}

func (s *sem) resize(capacity int64) semaphore.Usage {
	s.Helper()
	return value[semaphore.Usage](s, semaphore.Resize{Key: s.key, Capacity: semaphore.SomeInt(capacity)})
}

func (s *sem) number(r semaphore.Request) int64 {
	s.Helper()
	return int64(value[semaphore.Number](s, r))
}

func (s *sem) info() *semaphore.Info {
	s.Helper()
	return value[*semaphore.Info](s, semaphore.Inspect{Key: s.key})
}

// wantUsage checks the numbers of permits in use, available permits and waiters.
func (s *sem) wantUsage(inUse, available, waiters int64) {
	s.Helper()
	if wrong := s.compareUsage(inUse, available, waiters); wrong != nil {
		s.Fatal(wrong)
	}
}

// awaitUsage is like wantUsage, but waits for an asynchronous change.
func (s *sem) awaitUsage(inUse, available, waiters int64) {
	s.Helper()
	testutil.Await(s, func() error { return s.compareUsage(inUse, available, waiters) })
}

func (s *sem) compareUsage(inUse, available, waiters int64) error {
	s.Helper()
	i := s.info()
	got := [3]int64{i.InUse, i.Available, i.Waiters}
	if want := [3]int64{inUse, available, waiters}; got != want {
		return fmt.Errorf("in use, available, waiters: got %v, want %v", got, want)
	}
	return nil
}

// awaitExpiry waits until g expires, and checks that it did not expire early.
func (s *sem) awaitExpiry(g *semaphore.Grant, since time.Time, lasted time.Duration) {
	s.Helper()
	testutil.Await(s, func() error {
		if s.check(g) == 1 {
			return fmt.Errorf("%s still holds after %v of a lease of %v", g.Holder, time.Since(since), lasted)
		}
		return nil
	})
	s.notBefore(since, lasted)
}

// notBefore checks that the given duration has passed.
func (s *sem) notBefore(since time.Time, lasted time.Duration) {
	s.Helper()
	if got := time.Since(since); got < lasted {
		s.Fatalf("came after %v, want not before %v", got, lasted)
	}
}

// sleep waits until d has passed on the backend's clock.
func (s *sem) sleep(d time.Duration) {
	s.Helper()
	clock := s.sibling("clock")
	clock.mustCreate(semaphore.Create{Key: clock.key, Capacity: 1, IfAbsent: true})
	began := time.Now()
	clock.awaitExpiry(clock.grant(semaphore.Acquire{Holder: "tick", Lease: d}), began, d)
}

func equal[V comparable](s *sem, what string, got, want V) {
	s.Helper()
	if got != want {
		s.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func slotCount(ranges []semaphore.Range) int64 {
	n := int64(0)
	for _, r := range ranges {
		n += r.Last - r.First + 1
	}
	return n
}

// sibling returns another semaphore for the same test.
func (s *sem) sibling(name string) *sem {
	return &sem{T: s.T, backend: s.backend, bounds: s.bounds, key: fmt.Sprintf("%s/%s", s.key, name)}
}

// wantLargerToken checks that a later grant has the larger token.
func (s *sem) wantLargerToken(earlier, later *semaphore.Grant) {
	s.Helper()
	if later.Token <= earlier.Token {
		s.Fatalf("token: got %d, want more than %d", later.Token, earlier.Token)
	}
}

// testCase checks one behavior of a backend.
type testCase struct {
	name string
	run  func(s *sem)
}
