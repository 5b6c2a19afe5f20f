package main

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLastingOutageIsAnError(t *testing.T) {
	cfg, log := mustLoad(t, "")
	synctest.Test(t, func(t *testing.T) {
		var isReady atomic.Bool
		go cfg.watchReadiness(t.Context(), func() error {
			if isReady.Load() {
				return nil
			}
			return errors.New("no quorum")
		})
		outage := func(d time.Duration, wantErrors int) {
			t.Helper()
			isReady.Store(false)
			time.Sleep(d)
			isReady.Store(true)
			time.Sleep(2 * readinessInterval)
			equal(t, "errors", log.Count("level=ERROR"), wantErrors)
			equal(t, "reasons", log.Count("no quorum"), wantErrors)
			equal(t, "ends", log.Count("msg=resolved"), wantErrors)
		}

		outage(startPatience-2*readinessInterval, 0)
		outage(outagePatience-2*readinessInterval, 0)
		outage(outagePatience+2*readinessInterval, 1)
		outage(time.Hour, 2)
	})
}
