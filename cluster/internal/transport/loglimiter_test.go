package transport

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedMessagesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := NewLogLimiter(logTo(log), warnInterval)
		said := func(what, address string) int {
			before := log.Count("\n")
			c.Log(slog.LevelWarn, what, address)
			return log.Count("\n") - before
		}
		for _, step := range []struct {
			what, address string
			want          int
		}{{"x", "a", 1}, {"x", "a", 0}, {"y", "a", 1}, {"x", "b", 1}, {"x", "b", 0}} {
			if got := said(step.what, step.address); got != step.want {
				t.Errorf("%s about %s: got %d lines, want %d", step.what, step.address, got, step.want)
			}
		}
		time.Sleep(warnInterval)
		if got := said("x", "a"); got != 1 {
			t.Errorf("later: got %d lines, want one", got)
		}
	})
}

func TestManyAddressesFloodNeitherLogNorMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &logBuffer{}
		c := NewLogLimiter(logTo(log), warnInterval)
		for range 3 {
			before := log.Count("\n")
			for i := range 2 * maxLogKeys {
				c.Log(slog.LevelWarn, "x", fmt.Sprint(i))
			}
			if got := log.Count("\n") - before; got != maxLogKeys || len(c.last) != maxLogKeys {
				t.Errorf("got %d lines and %d remembered, want %d", got, len(c.last), maxLogKeys)
			}
			time.Sleep(warnInterval)
		}
	})
}
