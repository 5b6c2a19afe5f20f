package redisold

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/redisold/link"
)

const (
	// hunters is how many semaphores are hunted for at a time, each by a connection.
	hunters = 4
	// hungryAfter is how long the head of a line waits beside clients who work by hand before its server
	// takes its turn among them.
	hungryAfter = 500 * time.Millisecond
	// hungryFor is how long after a hunt a line is hungry from the start, also where nobody waited meanwhile:
	// a single client in a loop leaves no line between its requests.
	hungryFor = 5 * time.Second
	// gatherFor is how long permits are kept back that do not suffice yet for the head of the line.
	gatherFor = 2 * time.Second
	// huntFor is how long a turn at one semaphore lasts at most, while others may be hungry too.
	huntFor = 2 * time.Second
)

// hunt is the search for one permit among clients who work by hand. They hand permits on to each other:
// whoever releases one pushes it, and Redis gives it at once to whoever has waited longest in BRPOP, so
// no script ever finds one. So this server stands in that line too, as one of them, while its own line
// gets nothing: by BLMOVE, which sets the permit aside for those who wait at semservers, where every script
// counts it. The next call hands it over; should there be none, because this server or its connection dies,
// it is there for whichever server calls next.
type hunt struct {
	key  string
	over atomic.Bool // nobody is hungry any more
}

// hunting is what desks are hungry for: as many as there are hunters wait for these at most.
type hunting chan *hunt

// begin has a permit hunted for. Nil: too many wait for the hunters already.
func (h hunting) begin(key string) *hunt {
	one := &hunt{key: key}
	select {
	case h <- one:
		return one
	default:
		return nil
	}
}

// hunter hunts for one desk after the other. It keeps its connection for the next hunt at the same one, which
// mostly follows soon.
type hunter struct {
	engine  *Engine
	key     string        // that it is connected for
	session *link.Session // nil: it is not connected
}

// run hunts until ctx ends.
func (h *hunter) run(ctx context.Context) {
	defer h.disconnect()
	idle := time.NewTimer(hungryFor)
	defer idle.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-idle.C:
			h.disconnect()
		case one := <-h.engine.core.office.hunting:
			caught, err := h.hunt(ctx, one)
			if err != nil {
				h.disconnect()
			}
			if err != nil && ctx.Err() == nil {
				h.engine.cfg.Logger.Debug("no permit could be taken by hand", "semaphore", one.key, "error", err)
			}
			// What was caught without our knowing is there all the same.
			h.engine.core.caught(one.key, caught || errors.Is(err, link.ErrUnknown))
			idle.Reset(hungryFor)
		}
	}
}

// hunt sets a permit aside out of the List, where it waits as a client by hand does. It reports false when
// it got none.
func (h *hunter) hunt(ctx context.Context, one *hunt) (bool, error) {
	if err := h.connect(ctx, one.key); err != nil {
		return false, err
	}
	layout := h.engine.remote.library.Layout()
	// It must end before the reply is given up.
	turn := strconv.FormatFloat((h.engine.cfg.Link.Timeout * 3 / 5).Seconds(), 'f', 3, 64)
	for began := time.Now(); !one.over.Load() && time.Since(began) < huntFor && ctx.Err() == nil; {
		reply, err := h.session.Do(context.WithoutCancel(ctx), "BLMOVE", layout.Permits(one.key), layout.Caught(one.key), "RIGHT", "LEFT", turn)
		if err != nil || reply != nil {
			return reply != nil, err
		}
	}
	return false, nil
}

// connect makes the connection for a semaphore, unless it is there.
func (h *hunter) connect(ctx context.Context, key string) (err error) {
	if h.session != nil && h.key == key {
		return nil
	}
	h.disconnect()
	h.key = key
	h.session, err = h.engine.remote.link.Session(ctx, h.engine.remote.library.Layout().Permits(key))
	return err
}

func (h *hunter) disconnect() {
	if h.session != nil {
		h.session.Close()
		h.session = nil
	}
}

// caught ends a hunt.
func (c *core) caught(key string, got bool) {
	l := c.loop(key)
	l.post(func() {
		d := l.desk(key)
		d.hunt = nil
		if !got {
			return
		}
		if d.caught == 0 {
			d.since = time.Now()
		}
		d.caught++
		d.urgent = true
	})
}

// bring is how many permits the next call says that it brings. A head that wants several gets them together:
// apart, each would go back to where it came from.
func (d *desk) bring() int64 {
	w := d.line.head()
	if w != nil && d.caught < w.acquire.Permits && time.Since(d.since) < gatherFor {
		return 0
	}
	n := d.caught
	d.caught = 0
	return n
}

// hunts says that there was a hunt a short time ago.
func (d *desk) hunts() bool { return time.Since(d.hunted) < hungryFor }

// huntIf hunts for the line while it is hungry beside clients who work by hand.
func (d *desk) huntIf(raw bool) {
	w := d.line.head()
	now := time.Now()
	hungry := raw && w != nil && (d.hunts() || now.Sub(w.arrived) >= hungryAfter)
	switch {
	case hungry && d.hunt == nil:
		if d.hunt = d.loop.office.hunting.begin(d.key); d.hunt != nil {
			d.hunted = now
		}
	case !hungry && d.hunt != nil:
		d.hunt.over.Store(true)
	}
}
