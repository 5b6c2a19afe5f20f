package rawclients

import (
	"context"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// An observation consists of windows, each as long as a step of the grace period: 300 ms by default.
const (
	readingsPerWindow = 30
	lostAfterWindows  = 210 // just over a minute
	maxWindows        = 3 * lostAfterWindows
)

// A shortfall follows the missing permits of a busy semaphore, to tell lost ones from those of slow clients.
//
// A healthy client is between BRPOP and ZADD only in some readings, so the lowest reading of a window counts the permits
// that are stuck. If that number falls, the readings do not show which permit is back. The shortfall assumes the oldest.
// So the pauses of several clients do not add up, and a permit counts as lost only if one must have been stuck throughout.
type shortfall struct {
	windows int
	since   []int // for each stuck permit, the first window in which it was missing; ascending

	// If healthy clients are in most readings, they can be in the lowest one too.
	readings, lowestReadings int
}

// add adds the numbers of missing permits that were read in one window.
func (s *shortfall) add(missing []int64) {
	lowest := slices.Min(missing)
	for _, m := range missing {
		s.readings++
		if m == lowest {
			s.lowestReadings++
		}
	}

	returned := max(0, len(s.since)-int(lowest))
	s.since = s.since[returned:]
	for len(s.since) < int(lowest) {
		s.since = append(s.since, s.windows)
	}
	s.windows++
}

func (s *shortfall) isSteady() bool { return 2*s.lowestReadings >= s.readings }

// lost returns how many permits have been stuck for lostAfterWindows.
func (s *shortfall) lost() int64 {
	if !s.isSteady() {
		return 0
	}
	count, _ := slices.BinarySearch(s.since, s.windows-lostAfterWindows+1)
	return int64(count)
}

// observe adds the permits that a busy semaphore has lost, and returns their number. It returns errInUse as soon as
// none is missing, or if the readings allow no verdict.
func (r *Replenisher) observe(ctx context.Context, name string) (int64, error) {
	var s shortfall
	for s.windows < maxWindows {
		missing, reconciled, err := r.readWindow(ctx, name)
		if err != nil {
			return 0, err
		}
		s.add(missing)
		if s.windows >= graceSteps && !s.isSteady() {
			break // make room for another semaphore
		}

		// Other servers observe too. If one was quicker, that shows in this window, or it makes the request fail.
		if lost := s.lost(); lost > 0 {
			request := script.Replenish{Key: name, Lost: lost, IfReconciled: reconciled}
			reply := r.Workers.Do([]semaphore.Request{request}, time.Now())[0]
			added, _ := reply.Value.(semaphore.Number)
			return int64(added), reply.Err
		}
	}
	return 0, errInUse
}

// readWindow returns the Missing of each Reading in one window, and the Reconciled of the first.
func (r *Replenisher) readWindow(ctx context.Context, name string) (missing []int64, reconciled int64, err error) {
	window := r.Grace / graceSteps
	began := time.Now()
	for len(missing) == 0 || time.Since(began) < window {
		reading, err := r.read(ctx, name)
		if err != nil {
			return nil, 0, err
		}
		if reading.Missing == 0 {
			return nil, 0, errInUse
		}
		if len(missing) == 0 {
			reconciled = reading.Reconciled
		}
		missing = append(missing, reading.Missing)

		if !wakeup.Sleep(ctx, window/readingsPerWindow, nil) {
			return nil, 0, ctx.Err()
		}
	}
	return missing, reconciled, nil
}
