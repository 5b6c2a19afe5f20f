package client

import (
	"testing"
	"time"
)

func TestLeaseDeadline(t *testing.T) {
	for _, c := range []struct{ length, want time.Duration }{
		{200 * time.Millisecond, 148 * time.Millisecond},
		{time.Second, 940 * time.Millisecond},
		{30 * time.Second, 29650 * time.Millisecond},
		{time.Hour, 59*time.Minute + 24*time.Second - 50*time.Millisecond},
	} {
		l := lease{start: time.Minute, length: c.length}
		if got := l.deadline() - time.Minute; got != c.want {
			t.Errorf("lease %v: deadline = %v, want %v", c.length, got, c.want)
		}
	}
}

func TestSeveralRenewalsFitIntoALease(t *testing.T) {
	for _, length := range []time.Duration{MinLease, time.Second, 30 * time.Second, time.Hour, 24 * time.Hour} {
		l := lease{length: length}
		if got := (l.deadline() - l.renewAt()) / (l.attemptTimeout() + l.retryDelay()); got < 1 {
			t.Errorf("lease %v: got room for %d renewals of %v, want at least one", length, got, l.attemptTimeout())
		}
		if length >= time.Second && (l.deadline()-l.renewAt())/(l.attemptTimeout()+l.retryDelay()) < 3 {
			t.Errorf("lease %v: %v and %v leave no room for three renewals", length, l.attemptTimeout(), l.retryDelay())
		}
	}
}
