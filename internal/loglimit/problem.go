package loglimit

import (
	"log/slog"
	"time"
)

// Problem is a condition that is routine while it is brief, such as a node that does not answer. It becomes an error
// only if it lasts. That error is logged once, and so is its end.
//
// The zero value is ready to use. A Problem is not safe for concurrent use.
type Problem struct {
	since  time.Time // the first call of Persists since the last End, or zero
	logged string    // the message of the error, once it is logged
}

// Persists records that the condition holds now. If it has held for patience, Persists logs the error. The message should
// say what to do.
func (p *Problem) Persists(log *slog.Logger, patience time.Duration, message string, args ...any) {
	if p.since.IsZero() {
		p.since = time.Now()
	}
	if p.logged != "" || time.Since(p.since) < patience {
		return
	}
	p.logged = message
	log.Error(message, append(args, "duration", p.duration())...)
}

// End records that the condition does not hold. It logs that only if Persists has logged an error.
func (p *Problem) End(log *slog.Logger) {
	if p.logged != "" {
		log.Info("resolved", "problem", p.logged, "duration", p.duration())
	}
	*p = Problem{}
}

func (p *Problem) duration() time.Duration { return time.Since(p.since).Round(time.Second) }
