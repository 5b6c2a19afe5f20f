package redisbackend

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// env is the state shared by the key workers and the background tasks.
type env struct {
	Config
	caller script.Caller
	layout *script.Layout
	memory *memory

	// These are the methods of conn.Client, except in tests.
	submit    func(...conn.Call)
	send      func(conn.Call, time.Time)
	watermark func(key string) (*conn.Watermark, error)

	// These are the constants in wait.go, except in tests.
	maxBlocking  time.Duration
	leaveTimeout time.Duration

	contended  chan string   // semaphores whose queue competes with raw clients; see rawclients.go
	restored   chan struct{} // tells the reconciler that a restore has ended
	lockedOut  chan struct{} // tells restoreQueues that the gate has refused a worker with waiters
	admissions admissionControl

	sequence   atomic.Uint64 // numbers calls and tickets
	tokenFloor atomic.Int64  // the highest fencing token seen that follows the clock; see script.Call.TokenFloor
	waiters    atomic.Int64  // unanswered acquires with a WAIT
	halted     atomic.Bool   // all requests fail with SHUTDOWN
	leadLogged atomic.Bool   // checkTokenLead has warned

	warnReserving sync.Once // the warning that Redis rejects BLMOVE
}

func newEnv(cfg Config) (*env, error) {
	layout, err := script.NewLayout(cfg.Prefix, cfg.Redis.Target.Mode == conn.Cluster)
	if err != nil {
		return nil, fmt.Errorf("key layout: %w", err)
	}
	e := &env{
		Config:       cfg,
		layout:       layout,
		memory:       newMemory(layout),
		maxBlocking:  maxBlocking,
		leaveTimeout: leaveTimeout,
		contended:    make(chan string, maxContended),
		restored:     make(chan struct{}, 1),
		lockedOut:    make(chan struct{}, 1),
		caller: script.Caller{
			ID:       fmt.Sprintf("%016x", rand.Uint64()),
			Database: cfg.Redis.Target.DB,
			Library:  script.NewLibrary(),
			Layout:   layout,
			Limits:   cfg.Limits,
			// The stored reply must outlast the retries of a call, which normally end after Hold. Only waiters and
			// internal ops are retried for longer, and it is harmless to execute those twice.
			ReplyTTL: cfg.Hold + 30*time.Second,
		},
	}
	// A random start keeps the tickets of different servers apart. Lua's numbers are exact up to 2^53.
	e.sequence.Store(rand.Uint64N(1 << 52))
	return e, nil
}

// callDeadline returns the deadline of a call that is sent now. Both times are Unix milliseconds on Redis's clock.
func (e *env) callDeadline(now int64) int64 {
	return now + max(time.Second, 2*e.Redis.Timeout).Milliseconds()
}

// guard sets the fields of a call that keep it from relying on data that Redis has lost.
func (e *env) guard(name string, call *script.Call, watermark *conn.Watermark) {
	call.TokenFloor = e.tokenFloor.Load()
	call.Watermark = watermark.Key
	call.KnownStamp = watermark.Known()
	call.Revision = e.memory.requiredRevision(name)
}

// atQuota reports whether the remembered grants have reached Limits.MaxMemory. The server must remember them all, so it
// can bound its memory only by making no more of them.
func (e *env) atQuota() bool {
	return e.Limits.MaxMemory > 0 && e.memory.used.Load() >= e.Limits.MaxMemory
}

// parseReply decodes the reply to a guarded call. It must run before any client learns of that reply.
func (e *env) parseReply(name string, call *script.Call, watermark *conn.Watermark, texts []string) (*script.Reply, error) {
	reply, err := script.ParseReply(texts, call.Ops)
	if errors.Is(err, script.ErrLost) {
		e.memory.noteMissing(name, call.Revision)
	}
	if err != nil {
		return nil, err
	}
	watermark.Raise(reply.Journal.Stamp)
	return reply, nil
}

// checkTokenLead warns about the first token that MINTOKEN has put far ahead of the clock.
func (e *env) checkTokenLead(name string, token int64) {
	lead := time.Until(time.UnixMicro(token))
	if lead <= semaphore.TokenTolerance {
		return
	}
	logged := e.leadLogged.Swap(true)
	if !logged {
		e.Logger.Warn("fencing tokens are far ahead of the clock, so they can repeat if Redis loses writes",
			"semaphore", name, "lead", lead.Round(time.Second))
	}
}

func (e *env) raiseTokenFloor(token int64) {
	for {
		floor := e.tokenFloor.Load()
		if token <= floor || e.tokenFloor.CompareAndSwap(floor, token) {
			return
		}
	}
}

// report logs and counts what a call has found in Redis: leases that have ended, and the loss of a key. It also passes on
// what the call has changed.
func (e *env) report(name string, reply *script.Reply) {
	const wayOut = "stop each holder that `semctl holders NAME` lists, and run `semctl release NAME HOLDER` without --token"
	if reply.Recovery == semaphore.Persist {
		e.Logger.Error("Redis has lost a key of a semaphore that has a PERSIST holder; nothing is granted or renewed until you "+wayOut,
			"semaphore", name)
	} else if reply.Recovery > 0 {
		e.Logger.Error("Redis has lost a key of a semaphore; nothing is granted or renewed until its leases have ended, or you "+wayOut,
			"semaphore", name, "recovery_ms", reply.Recovery.Milliseconds())
	}

	for _, lease := range reply.Expired {
		if !lease.Deleted {
			e.Metrics.expired.Inc()
		}
		lease.Key = name
		e.Expired(lease)
	}
	for _, change := range reply.Changes {
		change.Key = name
		e.Changed(change)
	}
}
