package redismode

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/redisd"
)

func TestReconcilerRepairsAfterRawClientCrash(t *testing.T) {
	t.Parallel()
	const grace = time.Second
	r := redisd.Run(t)
	startServer(t, r.URL(), "--reconcile-every", "100ms", "--reconcile-grace", grace.String()).dial().Want("OK", "SEM.CREATE", "k", 2)
	raw := dialRaw(t, r)

	must(t, raw.acquire("crashed", 100*time.Millisecond))
	awaitPermits(t, r, 2, 0)

	start := time.Now()
	raw.leak()
	awaitPermits(t, r, 2, 0)
	if took := time.Since(start); took < grace {
		t.Errorf("permit restored after %v, want at least %v", took, grace)
	}
}

func TestReconcileCommandRepairsPublicKeys(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		damage   []any
		restored int
	}{
		"leaked permit": {[]any{"RPOP", "sem:k:permits"}, 1},
		"deleted List":  {[]any{"DEL", "sem:k:permits"}, 2},
		"deleted ZSET":  {[]any{"DEL", "sem:k:holders"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := redisd.Run(t)
			c := startServer(t, r.URL(), "--reconcile-every", "1h").dial()
			g := c.Acquire("k", "CAPACITY", 3, "HOLDER", "a", "LEASE", forever)
			redisDo(t, r, tc.damage...)

			c.Want(tc.restored, "SEM.RECONCILE", "k")
			c.Want(0, "SEM.RECONCILE", "k")
			awaitPermits(t, r, 2, 1)
			c.Want(1, "SEM.CHECK", "k", "a", g.Token)
			c.Acquire("k", "HOLDER", "b", "PERMITS", 2)
			c.Want(nil, "SEM.ACQUIRE", "k")
			c.Want(1, "SEM.RELEASE", "k", "a")
			c.Want(1, "SEM.RELEASE", "k", "b")
			awaitPermits(t, r, 3, 0)
		})
	}
}
