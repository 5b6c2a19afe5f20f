package redisbackend

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// A tokenFloor is the highest fencing token that the server has seen follow the clock; see script.Call.TokenFloor. It is
// safe for concurrent use.
type tokenFloor struct {
	atomic.Int64
	warnOnce sync.Once
}

func (f *tokenFloor) raise(token int64) {
	for {
		floor := f.Load()
		if token <= floor || f.CompareAndSwap(floor, token) {
			return
		}
	}
}

// checkLead warns about the first token that MINTOKEN has put far ahead of the clock.
func (f *tokenFloor) checkLead(logger *slog.Logger, name string, token int64) {
	if lead := time.Until(time.UnixMicro(token)); lead > semaphore.TokenTolerance {
		f.warnOnce.Do(func() {
			logger.Warn("fencing tokens are far ahead of the clock, so they can repeat if Redis loses writes",
				"semaphore", name, "lead", lead.Round(time.Second))
		})
	}
}
