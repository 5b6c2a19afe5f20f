package main

import (
	"context"
	"time"

	"github.com/semserver/semserver/internal/loglimit"
)

// How long the server may be not ready before that is an error.
const (
	// An election or a failover of Redis takes seconds.
	outagePatience = time.Minute
	// At the start, other nodes may still wait for a machine, a volume or an image.
	startPatience = 5 * time.Minute
)

const readinessInterval = time.Second

// watchReadiness logs an error if the server stays unable to execute requests. It returns when ctx ends.
//
// The backends log the causes, such as a missing quorum or an unreachable Redis, only as warnings, because most are brief.
func (c *config) watchReadiness(ctx context.Context, ready func() error) {
	message := "the server stays not ready; check that a majority of the nodes runs, can reach each other and can write to disk"
	if c.redisMode() {
		message = "the server stays not ready; check that Redis runs, can be reached and accepts writes"
	}

	var problem loglimit.Problem
	patience := startPatience
	for {
		if err := ready(); err != nil {
			problem.Persists(c.log, patience, message, "error", err)
		} else {
			problem.End(c.log)
			patience = outagePatience
		}

		select {
		case <-ctx.Done():
			return
		case <-time.After(readinessInterval):
		}
	}
}
