package upkeep

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/mirror"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// pollInterval is how often a wait for another goroutine or server looks at its condition.
const pollInterval = 5 * time.Millisecond

var errReading = errors.New("the server is still reading the semaphores")

// Config configures a Keeper.
type Config struct {
	Caller script.Caller
	Redis  conn.Options // for its Target and Timeout

	// NoRestore makes every loss a new start. The server keeps no copy, and notices no loss.
	NoRestore bool
	// WalkEvery is how often a walk starts, unless one is still running.
	WalkEvery time.Duration

	// These three are those of redisbackend.Config.
	Expired func(semaphore.Expiry)
	Applied func(at time.Time, expired []semaphore.Expiry, changes []semaphore.Change)
	Missed  func()

	Logger  *slog.Logger
	Metrics Metrics
}

// Metrics are the metrics that a Keeper updates.
type Metrics struct {
	Expired prometheus.Counter // leases

	Passes      prometheus.Counter // walks as the reconciler
	PassSeconds prometheus.Histogram
	Deleted     prometheus.Counter // idle semaphores

	RestoredSemaphores prometheus.Counter
	RestoredPermits    prometheus.Counter
	Unrestored         prometheus.Counter // grants
}

// Workers are the server's workers, which send the requests of its clients.
type Workers interface {
	// Do executes requests that have begun at a time.
	Do(requests []semaphore.Request, began time.Time) []semaphore.Reply
	// Queue returns the steps of a restore that put the server's waiters back.
	Queue(name string) []*script.Op
}

// Replenisher takes what the reconciler finds out about raw clients.
type Replenisher interface {
	// MarkBusy says that raw clients hold permits of a semaphore that has no free one.
	MarkBusy(name string)
	// Suspect says that permits of a semaphore are missing.
	Suspect(name string)
}

// A Keeper is the upkeep of one server. It is safe for concurrent use.
type Keeper struct {
	Config
	LastLoss atomic.Pointer[semaphore.Loss] // nil until the first restore of lost writes

	layout *script.Layout
	mirror mirror.Mirror
	sharer *sharer

	// Bind sets these.
	client      *conn.Client
	registry    Registry
	workers     Workers
	replenisher Replenisher

	restoreNow chan struct{}
	walkNow    chan struct{}

	stamp       atomic.Int64 // of the latest health check
	losses      atomic.Int64 // how often a watermark went back
	isWhole     atomic.Bool  // a walk has read all semaphores of the current data
	hasRestored atomic.Bool  // the next walk must reconcile

	// mu is held while the server checks the data's name and joins a roll call, and for each round trip of a restore. So
	// no restore reaches a Redis that has turned out to be another.
	mu         sync.Mutex
	name       dataName
	unanswered []rollCall
	joins      atomic.Int64 // changes only under mu; a walk or a restore from before a join is void
}

// New returns a Keeper that must be bound before its other methods are called.
func New(cfg Config) *Keeper {
	return &Keeper{Config: cfg, layout: cfg.Caller.Layout, restoreNow: make(chan struct{}, 1), walkNow: make(chan struct{}, 1)}
}

// Bind gives the Keeper the parts of the server that need it in turn.
func (k *Keeper) Bind(client *conn.Client, workers Workers, replenisher Replenisher) {
	k.client = client
	k.registry = Registry{Client: client.Redis(), Layout: k.layout}
	k.workers = workers
	k.replenisher = replenisher
	k.name = dataName{registry: k.registry, hasRevision: k.mirror.HasRevision, hasKeptWrites: client.HasKeptWrites}
	k.sharer = newSharer(k.Config, client, &k.mirror, k.walkNow)
}

// Run runs the Keeper's loops until ctx is done.
func (k *Keeper) Run(ctx context.Context) {
	if k.NoRestore {
		k.Logger.Warn("--redis-no-restore is for tests: if Redis loses data, this server grants held permits again, even beside servers that restore")
	}

	var loops sync.WaitGroup
	loops.Go(func() { k.sharer.run(ctx) })
	loops.Go(func() { k.runWalks(ctx) })
	loops.Go(func() { k.runRestores(ctx) })
	loops.Wait()
}

// Touch implements conn.Options.Touch.
func (k *Keeper) Touch(watermark string, known int64) []any {
	if k.NoRestore {
		known = script.NoStamp
	}
	return k.Caller.Touch(watermark, known)
}

// Receive takes a message from the channel Layout.News.
func (k *Keeper) Receive(payload string) { k.sharer.receive(payload) }

// Guard sets the fields of a call that keep it from running late, or on data that Redis has lost. now is the time on
// Redis's clock, in Unix milliseconds.
func (k *Keeper) Guard(name string, call *script.Call, now int64, watermark *conn.Watermark) {
	call.Deadline = now + max(time.Second, 2*k.Redis.Timeout).Milliseconds()
	call.Watermark = watermark.Key
	call.Revision = k.mirror.Revision(name)
	call.KnownStamp = watermark.Known()
	if k.NoRestore {
		call.KnownStamp = script.NoStamp
	}
}

// Accept decodes the reply to a worker's call, and keeps its journal. It must run in conn.Call.Done, before any client
// learns of that reply.
func (k *Keeper) Accept(name string, call *script.Call, watermark *conn.Watermark, texts []string) (*script.Reply, error) {
	reply, err := k.parse(name, call, watermark, texts)
	if err != nil {
		return nil, err
	}
	if !k.NoRestore {
		k.mirror.Apply(name, &reply.Journal)
		k.sharer.addJournal(name, &reply.Journal)
	}
	k.Report(name, reply)
	return reply, nil
}

// parse decodes the reply to a guarded call.
func (k *Keeper) parse(name string, call *script.Call, watermark *conn.Watermark, texts []string) (*script.Reply, error) {
	reply, err := script.ParseReply(texts, call.Ops)
	if errors.Is(err, script.ErrLost) && call.Revision != script.LostRevision {
		k.mirror.Mark(name)
		wakeup.Notify(k.restoreNow)
	}
	if err != nil {
		return nil, err
	}
	watermark.Raise(reply.Journal.Stamp)
	return reply, nil
}

// Report passes on the leases that a call has found expired, and what it has changed.
func (k *Keeper) Report(name string, reply *script.Reply) {
	for _, lease := range reply.Expired {
		if !lease.Deleted {
			k.Metrics.Expired.Inc()
		}
		lease.Key = name
		k.Expired(lease)
		k.sharer.addEvent(event{Stamp: reply.Journal.Stamp, Expiry: &lease})
	}
	for _, change := range reply.Changes {
		change.Key = name
		k.sharer.addEvent(event{Stamp: reply.Journal.Stamp, Change: &change})
	}
}

// Ready returns nil if the server's copy has all semaphores.
func (k *Keeper) Ready() error {
	if !k.isWhole.Load() {
		return errReading
	}
	return nil
}

// AwaitReady waits until Ready would return nil, unless Redis is unavailable.
func (k *Keeper) AwaitReady(ctx context.Context) {
	await(ctx, func() bool { return k.Ready() == nil || k.client.Ready() != nil })
}

// IsRestoring reports whether calls are held back, because Redis may have lost data.
func (k *Keeper) IsRestoring() bool { return k.client.GateIsClosed() || k.mirror.HasMarked() }

// AwaitRestore lets a restore finish, unless Redis is unavailable. No other server may know what this one does.
func (k *Keeper) AwaitRestore(ctx context.Context) {
	await(ctx, func() bool { return !k.mirror.HasMarked() || k.client.Ready() != nil })
}

// Leave sends the last journals to the other servers, and tells them not to wait for this one any more.
func (k *Keeper) Leave(ctx context.Context) { k.sharer.leave(ctx) }

// UsedMemory returns the size of the copy's grants in bytes.
func (k *Keeper) UsedMemory() int64 { return k.mirror.Used() }

// LostWrites returns how often Redis was found to have lost writes that it had acknowledged to this server.
func (k *Keeper) LostWrites() int64 { return k.losses.Load() }

// await polls until isOver returns true, or ctx is done.
func await(ctx context.Context, isOver func() bool) {
	for !isOver() {
		if !wakeup.Sleep(ctx, pollInterval, nil) {
			return
		}
	}
}
