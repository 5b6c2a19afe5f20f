package budget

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

// Budget limits the sum of its accounts. It is safe for concurrent use.
type Budget struct {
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

// New returns a budget of limit bytes, and registers its metrics with reg, which may be nil.
func New(limit int, log *slog.Logger, reg prometheus.Registerer) *Budget {
	b := &Budget{limit: limit, warnings: loglimit.New(log, loglimit.Interval)}

	factory := promauto.With(reg)
	b.evictions = factory.NewCounter(prometheus.CounterOpts{
		Name: "semserver_buffer_evictions_total",
		Help: "Clients that were disconnected because the buffers of all clients exceeded --max-buffer-bytes.",
	})
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "semserver_buffer_bytes",
		Help: "Memory in unread replies and unfinished requests that counts toward --max-buffer-bytes.",
	}, func() float64 { return float64(b.Used()) })
	return b
}

// Limit returns the size of the budget in bytes.
func (b *Budget) Limit() int { return b.limit }

// Used returns the sum of all charges and reservations.
func (b *Budget) Used() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used + int(b.reserved.Load())
}

// Reserve asks for memory that the caller can do without, and reports whether it may use it. held is what the caller has
// reserved already. All callers together get half of the budget, but a lone one gets any amount. The caller must Release
// the bytes before it waits for its client.
func (b *Budget) Reserve(bytes, held int) bool {
	total := int(b.reserved.Add(int64(bytes)))
	alone := total == bytes+held
	if total > b.limit/2 && !alone {
		b.Release(bytes)
		return false
	}
	return true
}

// Release returns bytes that Reserve has granted.
func (b *Budget) Release(bytes int) { b.reserved.Add(-int64(bytes)) }

// Account holds the charge of one client. It is not safe for concurrent use.
type Account struct {
	budget     *Budget
	client     string
	disconnect func()

	// These fields are guarded by Budget.mu. Only Set changes bytes, so the owner of the account may read it without the lock.
	bytes   int           // 0, or more than Allowance
	element *list.Element // in Budget.charged; nil if bytes is 0 or the client was evicted
	evicted bool
}

// NewAccount returns an account without a charge. client is the address for the log. The budget calls disconnect at most
// once, on any goroutine. It must not wait for the client, so close the socket itself rather than TLS on top of it.
func (b *Budget) NewAccount(client string, disconnect func()) *Account {
	return &Account{budget: b, client: client, disconnect: disconnect}
}

// Set records how many bytes the client occupies now. A change counts as progress. Call Set(0) when the client is gone.
func (a *Account) Set(bytes int) {
	if bytes <= Allowance {
		bytes = 0
	}
	if bytes == a.bytes {
		return
	}

	b := a.budget
	for _, victim := range b.charge(a, bytes) {
		b.evictions.Inc()
		b.warnings.Warn("client buffers exceed --max-buffer-bytes; closed the connection that was stalled longest",
			"client", victim.client, "limit", b.limit)
		victim.disconnect()
	}
}

// Charged reports whether the client occupies more than Allowance.
func (a *Account) Charged() bool { return a.bytes > 0 }

// charge replaces the charge of an account, and returns the accounts that it has evicted to make room.
func (b *Budget) charge(a *Account, bytes int) (victims []*Account) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.removeLocked(a)
	a.bytes = bytes

	// An evicted client is about to free its buffers, so nobody else has to make room for them.
	if bytes == 0 || a.evicted {
		return nil
	}

	room := b.limit - min(int(b.reserved.Load()), b.limit/2)
	for b.used+bytes > room && b.charged.Len() > 0 {
		victim := b.charged.Front().Value.(*Account)
		b.removeLocked(victim)
		victim.evicted = true
		victims = append(victims, victim)
	}

	a.element = b.charged.PushBack(a)
	b.used += bytes
	return victims
}

// removeLocked stops counting an account.
func (b *Budget) removeLocked(a *Account) {
	if a.element == nil {
		return
	}
	b.charged.Remove(a.element)
	a.element = nil
	b.used -= a.bytes
}
