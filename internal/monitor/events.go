package monitor

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/semaphore"
)

// LevelGrant is the log level of ordinary grants and releases. It lies between debug and info.
const LevelGrant = slog.LevelInfo - 2

// Replied records the reply to a request. waited is 0 unless the request was queued. It does not block.
func (m *Monitor) Replied(client semaphore.Client, request semaphore.Request, reply semaphore.Reply, waited time.Duration) {
	switch r := request.(type) {
	case semaphore.Acquire:
		m.selection.noteUse(r.Key)
		m.countAcquire(r.Key, reply.Err, waited)
		if grant, ok := reply.Value.(*semaphore.Grant); ok {
			m.logGrant(client, r, grant, waited)
		}

	case semaphore.Renew:
		m.selection.noteUse(r.Key)

	case semaphore.Release:
		if reply.Value == semaphore.Number(1) {
			m.logRelease(client, r, reply.Released)
			if r.Force && m.history.infers {
				m.rememberChange(time.Now(), &semaphore.Change{
					Kind:  semaphore.ChangeReleased,
					Key:   r.Key,
					User:  client.User,
					Grant: semaphore.Expiry{Holder: r.Holder, Token: reply.Released.Token, Label: reply.Released.Label},
				})
			}
		}

	case semaphore.Delete:
		if reply.Value == semaphore.Number(1) {
			m.emitFor(client, slog.LevelInfo, "deleted", "semaphore", r.Key, "force", r.Force)
		}

	case semaphore.Resize:
		if usage, ok := reply.Value.(semaphore.Usage); ok {
			m.emitFor(client, slog.LevelInfo, "resized", "semaphore", r.Key, "capacity", usage.Capacity, "in_use", usage.InUse)
		}

	case semaphore.Pause:
		if remaining, ok := reply.Value.(semaphore.Number); ok {
			m.logPause(client, r, remaining)
		}
	}
}

// countAcquire records a wait or a QUEUEFULL error in the metrics of a semaphore, if the semaphore is selected.
func (m *Monitor) countAcquire(key string, err error, waited time.Duration) {
	// Most requests neither wait nor fail. They skip the lookup.
	if err == nil && waited == 0 {
		return
	}
	s := m.selection.find(key)
	if s == nil {
		return
	}

	if waited > 0 {
		s.waits.Observe(waited.Seconds())
		return
	}
	if errors.Is(err, &semaphore.Error{Code: semaphore.CodeQueueFull}) {
		s.queueFull.Add(1)
	}
}

func (m *Monitor) logGrant(client semaphore.Client, r semaphore.Acquire, grant *semaphore.Grant, waited time.Duration) {
	if !m.enabled(LevelGrant) {
		return // before the arguments are allocated
	}
	m.emitFor(client, LevelGrant, "granted",
		"semaphore", r.Key,
		"holder", grant.Holder,
		"token", grant.Token,
		"label", r.Label,
		"permits", r.Permits,
		"group", r.Group,
		"waited_ms", waited.Milliseconds(),
		"replayed", grant.Replayed,
		"cost", max(1, r.Cost),
	)
}

// logRelease logs a successful release. grant is nil if the request has a token and is not forced.
func (m *Monitor) logRelease(client semaphore.Client, r semaphore.Release, grant *semaphore.Released) {
	if r.Force {
		args := []any{"semaphore", r.Key, "holder", r.Holder, "token", grant.Token, "label", grant.Label}
		m.emitFor(client, slog.LevelInfo, "released by force", appendCost(args, r)...)
		return
	}

	if !m.enabled(LevelGrant) {
		return // before the arguments are allocated
	}
	token := r.Token
	if grant != nil {
		token = grant.Token
	}
	args := []any{"semaphore", r.Key, "holder", r.Holder, "token", token}
	m.emitFor(client, LevelGrant, "released", appendCost(args, r)...)
}

// appendCost adds the real cost to the fields of an event, if the release states it.
func appendCost(args []any, r semaphore.Release) []any {
	if !r.Cost.Set {
		return args
	}
	return append(args, "cost", r.Cost.Value)
}

func (m *Monitor) logPause(client semaphore.Client, r semaphore.Pause, remainingMS semaphore.Number) {
	args := []any{"semaphore", r.Key, "paused_ms", int64(remainingMS)}
	if r.HasGroup {
		args = append(args, "group", r.Group)
	}
	m.emitFor(client, slog.LevelInfo, "paused", args...)
}

// Revoked records that a grant did not reach its client. It does not block.
func (m *Monitor) Revoked(client semaphore.Client, key string, grant *semaphore.Grant) {
	m.emitFor(client, LevelGrant, "revoked", "semaphore", key, "holder", grant.Holder, "token", grant.Token)
}

// BackedUp records that a backup was sent to a client. It does not block.
func (m *Monitor) BackedUp(client semaphore.Client, backup backupfile.Summary) {
	m.emitFor(client, slog.LevelInfo, "backup taken", "semaphores", backup.Semaphores, "holders", backup.Holders)
}

// Restored records that a backup has replaced the semaphores. It does not block.
func (m *Monitor) Restored(client semaphore.Client, backup backupfile.Summary, force bool) {
	m.emitFor(client, slog.LevelInfo, "backup restored",
		"semaphores", backup.Semaphores,
		"holders", backup.Holders,
		"created", time.UnixMilli(backup.Created).UTC().Format(time.RFC3339),
		"force", force,
	)
}

// Expired records that a lease has expired. It does not block.
func (m *Monitor) Expired(expiry semaphore.Expiry) {
	if m.history.infers {
		m.rememberExpiry(time.Now(), expiry)
	}

	message := "lease expired"
	if expiry.Deleted {
		message = "lease deleted"
	}
	m.emit(slog.LevelInfo, message,
		"semaphore", expiry.Key,
		"holder", expiry.Holder,
		"token", expiry.Token,
		"label", expiry.Label,
		"permits", expiry.Permits,
		"held_ms", expiry.Held.Milliseconds(),
	)
}

func (m *Monitor) enabled(level slog.Level) bool { return m.log.Enabled(context.Background(), level) }

// emitFor logs an event that a client has caused.
func (m *Monitor) emitFor(client semaphore.Client, level slog.Level, message string, args ...any) {
	m.emit(level, message, append(args, "user", client.User, "address", client.Address)...)
}

// emit logs an event, or counts it as dropped.
func (m *Monitor) emit(level slog.Level, message string, args ...any) {
	if !m.enabled(level) {
		return
	}
	event := slog.NewRecord(time.Now(), level, message, 0)
	event.Add(args...)

	if !m.quota.take(event) {
		m.dropped.Inc()
		return
	}
	// A slog.Logger would hide the error with which a full queue rejects the line.
	if err := m.log.Handle(context.Background(), event); err != nil {
		m.dropped.Inc()
	}
}
