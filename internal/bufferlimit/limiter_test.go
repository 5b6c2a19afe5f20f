package bufferlimit

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
)

const mib = 1 << 20

// fixture is a limiter of 10 MiB that records which clients it disconnects.
type fixture struct {
	*Limiter
	t            *testing.T
	output       strings.Builder
	disconnected []string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t}
	f.Limiter = New(10*mib, slog.New(slog.NewTextHandler(&f.output, nil)), nil)
	return f
}

func (f *fixture) client(name string, bytes int) *Account {
	account := f.NewAccount(name, func() { f.disconnected = append(f.disconnected, name) })
	account.Set(bytes)
	return account
}

func (f *fixture) want(used int, disconnected ...string) {
	f.t.Helper()
	if f.Used() != used || !slices.Equal(f.disconnected, disconnected) {
		f.t.Fatalf("used %d, disconnected %v; want %d, %v", f.Used(), f.disconnected, used, disconnected)
	}
}

func TestClientThatStalledLongestIsDisconnected(t *testing.T) {
	f := newFixture(t)
	reader := f.client("reader", 5*mib)
	f.client("first", 2*mib)
	f.client("second", 2*mib)
	reader.Set(6 * mib)
	f.want(10 * mib)

	f.client("third", mib)
	f.want(9*mib, "first")

	reader.Set(0)
	f.want(3*mib, "first")
}

func TestSmallBuffersAreNeitherCountedNorEvicted(t *testing.T) {
	f := newFixture(t)
	f.client("early", Allowance)
	f.client("full", 10*mib)
	f.client("late", Allowance)
	f.want(10 * mib)
}

func TestReplyAboveTheLimitIsSentAlone(t *testing.T) {
	f := newFixture(t)
	f.client("first", mib)
	f.client("second", mib)
	f.client("huge", 11*mib)
	f.want(11*mib, "first", "second")

	if lines := strings.Count(f.output.String(), "\n"); lines != 1 {
		t.Errorf("got %d log lines, want 1:\n%s", lines, &f.output)
	}
}

func TestEvictedClientEvictsNobody(t *testing.T) {
	f := newFixture(t)
	evicted := f.client("evicted", 6*mib)
	f.client("other", 6*mib)

	evicted.Set(7 * mib)
	evicted.Set(0)
	f.want(6*mib, "evicted")
}

func TestReservationsGetHalfAndDisplaceStalledClients(t *testing.T) {
	const limit = 1 << 20
	l := New(limit, slog.New(slog.DiscardHandler), nil)
	evicted := false
	l.NewAccount("stalled", func() { evicted = true }).Set(limit / 2)

	if !l.Reserve(1, 0) || !l.Reserve(limit/2-1, 0) || l.Reserve(2, 0) {
		t.Error("reservations do not get exactly half of the limit")
	}
	l.NewAccount("active", func() {}).Set(limit / 4)
	if !evicted || l.Used() != limit/2+limit/4 {
		t.Errorf("%d bytes are used, want the stalled client evicted", l.Used())
	}

	l.Release(limit / 2)
	if !l.Reserve(2*limit, 0) {
		t.Error("a lone reservation was refused")
	}
}
