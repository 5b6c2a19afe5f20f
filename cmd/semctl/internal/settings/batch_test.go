package settings

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/client"
)

func TestPausesShareTheirRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failures := map[string]error{"deleted": client.ErrNoSemaphore, "lost": client.ErrUncertain}
		pause := func(_ context.Context, name string) (time.Duration, error) {
			time.Sleep(time.Second)
			return time.Hour, failures[name]
		}
		start := time.Now()

		var paused []string
		unknown, err := ForEach(t.Context(), []string{"a", "deleted", "lost", "b"}, strings.Clone, pause, func(name string, _ time.Duration) error {
			paused = append(paused, name)
			return nil
		})

		if !errors.Is(err, client.ErrUncertain) || !slices.Equal(unknown, []string{"lost"}) || !slices.Equal(paused, []string{"a", "b"}) {
			t.Errorf("got %v, with %q unknown and %q paused", err, unknown, paused)
		}
		if took := time.Since(start); took != time.Second {
			t.Errorf("it took %v, want one round trip", took)
		}
	})
}
