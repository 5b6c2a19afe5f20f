package monitor

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// LevelGrant is the log level of ordinary grants and releases. It lies between debug and info.
const LevelGrant = slog.LevelInfo - 2

// eventBuffer is the number of events that can wait for the log.
const eventBuffer = 1 << 16

// Replied records the reply to a request. waited is 0 unless the request was queued. It does not block.
func (m *Monitor) Replied(c semaphore.Client, request semaphore.Request, reply semaphore.Reply, waited time.Duration) {
	switch r := request.(type) {
	case semaphore.Acquire:
		m.countAcquire(r.Key, reply.Err, waited)
		if g, ok := reply.Value.(*semaphore.Grant); ok && m.enabled(LevelGrant) {
			m.emitFor(c, LevelGrant, "granted", "semaphore", r.Key, "holder", g.Holder, "token", g.Token, "label", r.Label,
				"permits", r.Permits, "group", r.Group, "waited_ms", waited.Milliseconds(), "replayed", g.Replayed)
		}
	case semaphore.Release:
		if reply.Value == semaphore.Number(1) {
			m.released(c, r, reply.Released)
		}
	case semaphore.Delete:
		if reply.Value == semaphore.Number(1) {
			m.emitFor(c, slog.LevelInfo, "deleted", "semaphore", r.Key, "force", r.Force)
		}
	case semaphore.Resize:
		if usage, ok := reply.Value.(semaphore.Usage); ok {
			m.emitFor(c, slog.LevelInfo, "resized", "semaphore", r.Key, "capacity", usage.Capacity, "in_use", usage.InUse)
		}
	case semaphore.Pause:
		if left, ok := reply.Value.(semaphore.Number); ok {
			m.emitFor(c, slog.LevelInfo, "paused", "semaphore", r.Key, "paused_ms", int64(left))
		}
	}
}

func (m *Monitor) countAcquire(key string, err error, waited time.Duration) {
	if err == nil && waited == 0 {
		return
	}
	switch s := m.selection.find(key); {
	case s == nil:
	case waited > 0:
		s.waits.Observe(waited.Seconds())
	case errors.Is(err, &semaphore.Error{Code: semaphore.CodeQueueFull}):
		s.queueFull.Add(1)
	}
}

// released logs a release. grant is nil if the client has identified itself as the holder with the token.
// An owner identifies it too.
func (m *Monitor) released(c semaphore.Client, r semaphore.Release, grant *semaphore.Released) {
	if grant != nil {
		r.Token = grant.Token
	}
	switch {
	case grant != nil && r.Owner == "" && !isLabelOf(c, grant.Label):
		m.emitFor(c, slog.LevelInfo, "released by another client", "semaphore", r.Key, "holder", r.Holder, "token", r.Token, "label", grant.Label)
	case m.enabled(LevelGrant):
		m.emitFor(c, LevelGrant, "released", "semaphore", r.Key, "holder", r.Holder, "token", r.Token)
	}
}

// isLabelOf reports whether label is the client's default label, "[name ]host:port". It ignores the port, because
// a client with a connection pool may release on any of its connections.
func isLabelOf(c semaphore.Client, label string) bool {
	address, ok := strings.CutPrefix(label, c.Name)
	return ok && withoutPort(strings.TrimPrefix(address, " ")) == withoutPort(c.Address)
}

func withoutPort(address string) string {
	if i := strings.LastIndexByte(address, ':'); i >= 0 {
		return address[:i]
	}
	return address
}

// Revoked records that a grant did not reach its client. It does not block.
func (m *Monitor) Revoked(c semaphore.Client, key string, g *semaphore.Grant) {
	m.emitFor(c, LevelGrant, "revoked", "semaphore", key, "holder", g.Holder, "token", g.Token)
}

// Expired records that a lease has expired. It does not block.
func (m *Monitor) Expired(e semaphore.Expiry) {
	message := "lease expired"
	if e.Deleted {
		message = "lease deleted"
	}
	m.emit(slog.LevelInfo, message, "semaphore", e.Key, "holder", e.Holder, "token", e.Token, "label", e.Label,
		"permits", e.Permits, "held_ms", e.Held.Milliseconds())
}

func (m *Monitor) enabled(level slog.Level) bool { return m.log.Enabled(context.Background(), level) }

// emitFor queues an event that a client has caused.
func (m *Monitor) emitFor(c semaphore.Client, level slog.Level, message string, args ...any) {
	m.emit(level, message, append(args, "user", c.User, "address", c.Address)...)
}

func (m *Monitor) emit(level slog.Level, message string, args ...any) {
	if !m.enabled(level) {
		return
	}
	record := slog.NewRecord(time.Now(), level, message, 0)
	record.Add(args...)
	select {
	case m.events <- &record:
	default:
		m.dropped.Inc()
	}
}

// WriteEvents writes events to the log until ctx has ended and none is left.
func (m *Monitor) WriteEvents(ctx context.Context) {
	for ctx.Err() == nil || len(m.events) > 0 {
		select {
		case <-ctx.Done():
		case record := <-m.events:
			if m.log.Handle(ctx, *record) != nil {
				m.dropped.Inc()
			}
		}
	}
}
