package eventlog

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/semaphore"
)

// LevelGrant is the log level of ordinary grants and releases. It lies between debug and info.
const LevelGrant = slog.LevelInfo - 2

// Log is the event log of one server. It is safe for concurrent use.
type Log struct {
	handler slog.Handler
	quota   quota
	dropped prometheus.Counter // events that are missing from the log
}

// New returns an event log that writes to log, and registers its metric with registry. The writer of log must not block.
// It should return an error for a line that it drops, as a logqueue.Writer does.
func New(log *slog.Logger, registry prometheus.Registerer) *Log {
	return &Log{
		handler: log.Handler(),
		dropped: promauto.With(registry).NewCounter(prometheus.CounterOpts{
			Name: "semserver_events_dropped_total",
			Help: "Events that are missing from the log because it was too slow, or because there were too many of one kind.",
		}),
	}
}

// Replied records the reply to a request. waited is 0 unless the request was queued. It does not block.
func (l *Log) Replied(client semaphore.Client, request semaphore.Request, reply semaphore.Reply, waited time.Duration) {
	if !semaphore.TraitsOf(request).Logged {
		return
	}

	switch r := request.(type) {
	case semaphore.Acquire:
		if grant, ok := reply.Value.(*semaphore.Grant); ok {
			l.logGrant(client, r, grant, waited)
		}

	case semaphore.Release:
		if reply.Value == semaphore.Number(1) {
			l.logRelease(client, r, reply.Released)
		}

	case semaphore.Delete:
		if reply.Value == semaphore.Number(1) {
			l.emitFor(client, slog.LevelInfo, "deleted", "semaphore", r.Key, "force", r.Force)
		}

	case semaphore.Resize:
		if usage, ok := reply.Value.(semaphore.Usage); ok {
			l.logResize(client, r, usage)
		}

	case semaphore.SetGroup:
		if reply.Err == nil {
			l.logSetGroup(client, r)
		}

	case semaphore.Pause:
		if remaining, ok := reply.Value.(semaphore.Number); ok {
			l.logPause(client, r, remaining)
		}
	}
}

func (l *Log) logGrant(client semaphore.Client, r semaphore.Acquire, grant *semaphore.Grant, waited time.Duration) {
	if !l.enabled(LevelGrant) {
		return // before the arguments are allocated
	}
	l.emitFor(client, LevelGrant, "granted",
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
func (l *Log) logRelease(client semaphore.Client, r semaphore.Release, grant *semaphore.Released) {
	if r.Force {
		args := []any{"semaphore", r.Key, "holder", r.Holder, "token", grant.Token, "label", grant.Label}
		l.emitFor(client, slog.LevelInfo, "released by force", appendCost(args, r)...)
		return
	}

	if !l.enabled(LevelGrant) {
		return // before the arguments are allocated
	}
	token := r.Token
	if grant != nil {
		token = grant.Token
	}
	args := []any{"semaphore", r.Key, "holder", r.Holder, "token", token}
	l.emitFor(client, LevelGrant, "released", appendCost(args, r)...)
}

// appendCost adds the real cost to the fields of an event, if the release states it.
func appendCost(args []any, r semaphore.Release) []any {
	return appendInt(args, "cost", r.Cost)
}

// logResize logs the settings that the request states, with the names that they have in SEM.INFO.
func (l *Log) logResize(client semaphore.Client, r semaphore.Resize, usage semaphore.Usage) {
	args := []any{"semaphore", r.Key, "capacity", usage.Capacity, "in_use", usage.InUse}
	if r.Reset {
		args = append(args, "reset", true)
	}
	args = appendDuration(args, "lease_ms", r.Settings.Lease)
	args = appendDuration(args, "max_lease_ms", r.Settings.MaxLease)
	args = appendDuration(args, "max_hold_ms", r.Settings.MaxHold)
	args = appendDuration(args, "quarantine_ms", r.Settings.Quarantine)
	args = appendDuration(args, "idle_ms", r.Settings.Idle)
	args = appendInt(args, "group_limit", r.Settings.GroupLimit)
	args = appendInt(args, "max_waiters", r.Settings.MaxWaiters)
	args = appendBucket(args, "rate", r.Settings.Rate)
	args = appendBucket(args, "budget", r.Settings.Budget)
	args = appendBucket(args, "group_rate", r.Settings.GroupRate)
	args = appendBucket(args, "group_budget", r.Settings.GroupBudget)
	l.emitFor(client, slog.LevelInfo, "resized", args...)
}

func (l *Log) logSetGroup(client semaphore.Client, r semaphore.SetGroup) {
	args := []any{"semaphore", r.Key, "group", r.Group}
	if r.Reset {
		args = append(args, "reset", true)
	}
	args = appendInt(args, "limit", r.Limit)
	args = appendInt(args, "weight", r.Weight)
	args = appendBucket(args, "rate", r.Rate)
	args = appendBucket(args, "budget", r.Budget)
	l.emitFor(client, slog.LevelInfo, "group changed", args...)
}

func appendInt(args []any, name string, n semaphore.OptionalInt) []any {
	if !n.Set {
		return args
	}
	return append(args, name, n.Value)
}

func appendDuration(args []any, name string, d semaphore.OptionalDuration) []any {
	return appendInt(args, name, semaphore.OptionalInt{Set: d.Set, Value: d.Value.Milliseconds()})
}

func appendBucket(args []any, name string, bucket semaphore.OptionalRate) []any {
	if !bucket.Set {
		return args
	}
	args = append(args, name, bucket.Amount, name+"_period_ms", bucket.Period.Milliseconds())
	if bucket.Burst > 0 {
		args = append(args, name+"_burst", bucket.Burst)
	}
	return args
}

func (l *Log) logPause(client semaphore.Client, r semaphore.Pause, remainingMS semaphore.Number) {
	args := []any{"semaphore", r.Key, "paused_ms", int64(remainingMS)}
	if r.HasGroup {
		args = append(args, "group", r.Group)
	}
	l.emitFor(client, slog.LevelInfo, "paused", args...)
}

// Revoked records that a grant did not reach its client. It does not block.
func (l *Log) Revoked(client semaphore.Client, key string, grant *semaphore.Grant) {
	l.emitFor(client, LevelGrant, "revoked", "semaphore", key, "holder", grant.Holder, "token", grant.Token)
}

// BackedUp records that a backup was sent to a client. It does not block.
func (l *Log) BackedUp(client semaphore.Client, backup backupfile.Summary) {
	l.emitFor(client, slog.LevelInfo, "backup taken", "semaphores", backup.Semaphores, "holders", backup.Holders)
}

// Restored records that a backup has replaced the semaphores. It does not block.
func (l *Log) Restored(client semaphore.Client, backup backupfile.Summary, force bool) {
	l.emitFor(client, slog.LevelInfo, "backup restored",
		"semaphores", backup.Semaphores,
		"holders", backup.Holders,
		"created", time.UnixMilli(backup.Created).UTC().Format(time.RFC3339),
		"force", force,
	)
}

// Expired records that a lease has expired. It does not block.
func (l *Log) Expired(expiry semaphore.Expiry) {
	message := "lease expired"
	if expiry.Deleted {
		message = "lease deleted"
	}
	args := []any{
		"semaphore", expiry.Key,
		"holder", expiry.Holder,
		"token", expiry.Token,
		"label", expiry.Label,
		"permits", expiry.Permits,
		"held_ms", expiry.Held.Milliseconds(),
	}
	if expiry.Reason != semaphore.LeaseNone {
		args = append(args, "lease_reason", expiry.Reason.String())
	}
	l.emit(slog.LevelInfo, message, args...)
}

func (l *Log) enabled(level slog.Level) bool { return l.handler.Enabled(context.Background(), level) }

// emitFor logs an event that a client has caused.
func (l *Log) emitFor(client semaphore.Client, level slog.Level, message string, args ...any) {
	l.emit(level, message, append(args, "user", client.User, "address", client.Address)...)
}

// emit logs an event, or counts it as dropped.
func (l *Log) emit(level slog.Level, message string, args ...any) {
	if !l.enabled(level) {
		return
	}
	event := slog.NewRecord(time.Now(), level, message, 0)
	event.Add(args...)

	if !l.quota.take(event) {
		l.dropped.Inc()
		return
	}
	// A slog.Logger would hide the error with which a full queue rejects the line.
	if err := l.handler.Handle(context.Background(), event); err != nil {
		l.dropped.Inc()
	}
}
