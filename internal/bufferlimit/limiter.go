package bufferlimit

import (
	"container/list"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/semserver/semserver/internal/loglimit"
)

const (
	// DefaultLimit has room for about 20 of the largest listings.
	DefaultLimit = 64 << 20
	// Allowance is how many bytes a client may occupy without being counted. The limits on connections bound the sum.
	Allowance = 16 << 10
)

// Limiter limits the sum of its accounts. It is safe for concurrent use.
type Limiter struct {
	limit     int
	warnings  *loglimit.Limiter
	evictions prometheus.Counter

	reserved atomic.Int64 // the sum of the reservations

	// Invariant: used is the sum of the charges of the accounts in charged. After a charge, used and reserved together
	// exceed limit only because of a single account or reservation, so a request or reply can have any size.
	mu      sync.Mutex
	used    int
	charged list.List // of *Account, least recently changed first
}

// New returns a limiter for limit bytes, and registers its metrics with reg, which may be nil.
func New(limit int, log *slog.Logger, reg prometheus.Registerer) *Limiter {
	l := &Limiter{limit: limit, warnings: loglimit.New(log, loglimit.Interval)}

	factory := promauto.With(reg)
	l.evictions = factory.NewCounter(prometheus.CounterOpts{
		Name: "semserver_buffer_evictions_total",
		Help: "Clients that were disconnected because the buffers of all clients exceeded --max-buffer-bytes.",
	})
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "semserver_buffer_bytes",
		Help: "Memory in unread replies and unfinished requests that counts toward --max-buffer-bytes.",
	}, func() float64 { return float64(l.Used()) })
	return l
}

// Limit returns the limit in bytes.
func (l *Limiter) Limit() int { return l.limit }

// Used returns the sum of all charges and reservations.
func (l *Limiter) Used() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used + int(l.reserved.Load())
}

// Reserve asks for memory that the caller can do without, and reports whether it may use it. held is what the caller has
// reserved already. All callers together get half of the limit, but a lone one gets any amount. The caller must Release
// the bytes before it waits for its client.
func (l *Limiter) Reserve(bytes, held int) bool {
	total := int(l.reserved.Add(int64(bytes)))
	alone := total == bytes+held
	if total > l.limit/2 && !alone {
		l.Release(bytes)
		return false
	}
	return true
}

// Release returns bytes that Reserve has granted.
func (l *Limiter) Release(bytes int) { l.reserved.Add(-int64(bytes)) }

// Account holds the charge of one client. It is not safe for concurrent use.
type Account struct {
	limiter    *Limiter
	client     string
	disconnect func()

	// These fields are guarded by Limiter.mu. Only Set changes bytes, so the owner of the account may read it without the lock.
	bytes   int           // 0, or more than Allowance
	element *list.Element // in Limiter.charged; nil if bytes is 0 or the client was evicted
	evicted bool
}

// NewAccount returns an account without a charge. client is the address for the log. The limiter calls disconnect at most
// once, on any goroutine. It must not wait for the client, so close the socket itself rather than TLS on top of it.
func (l *Limiter) NewAccount(client string, disconnect func()) *Account {
	return &Account{limiter: l, client: client, disconnect: disconnect}
}

// Set records how many bytes the client occupies now. A change counts as progress. Call Set(0) when the client is gone.
func (a *Account) Set(bytes int) {
	if bytes <= Allowance {
		bytes = 0
	}
	if bytes == a.bytes {
		return
	}

	l := a.limiter
	for _, victim := range l.charge(a, bytes) {
		l.evictions.Inc()
		l.warnings.Warn("client buffers exceed --max-buffer-bytes; closed the connection that was stalled longest",
			"client", victim.client, "limit", l.limit)
		victim.disconnect()
	}
}

// Charged reports whether the client occupies more than Allowance.
func (a *Account) Charged() bool { return a.bytes > 0 }

// charge replaces the charge of an account, and returns the accounts that it has evicted to make room.
func (l *Limiter) charge(a *Account, bytes int) (victims []*Account) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.removeLocked(a)
	a.bytes = bytes

	// An evicted client is about to free its buffers, so nobody else has to make room for them.
	if bytes == 0 || a.evicted {
		return nil
	}

	room := l.limit - min(int(l.reserved.Load()), l.limit/2)
	for l.used+bytes > room && l.charged.Len() > 0 {
		victim := l.charged.Front().Value.(*Account)
		l.removeLocked(victim)
		victim.evicted = true
		victims = append(victims, victim)
	}

	a.element = l.charged.PushBack(a)
	l.used += bytes
	return victims
}

// removeLocked stops counting an account.
func (l *Limiter) removeLocked(a *Account) {
	if a.element == nil {
		return
	}
	l.charged.Remove(a.element)
	a.element = nil
	l.used -= a.bytes
}
