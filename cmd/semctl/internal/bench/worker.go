package bench

import (
	"context"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

const redialDelay = 50 * time.Millisecond

// worker is one client. It reuses its buffers, so that it takes little CPU from a server on the same machine.
type worker struct {
	*run
	key     string
	gauge   *gauge
	server  int           // index into addrs
	period  time.Duration // between batches; 0 without a rate
	due     time.Time     // when to send the next batch
	holders []string      // the holder IDs in the current batch
	sample  sample
}

func newWorker(r *run, id int) *worker {
	semaphore := id % len(r.keys)
	w := &worker{run: r, key: r.keys[semaphore], gauge: &r.held[semaphore], server: id % len(r.addrs)}
	if r.Rate > 0 {
		w.period = time.Duration(float64(r.Clients*r.Pipeline) / r.Rate * float64(time.Second))
		w.due = time.Now().Add(w.period * time.Duration(id) / time.Duration(r.Clients)) // stagger the workers
	}
	return w
}

// loop runs until the benchmark ends. After a connection error, it moves to the next server.
func (w *worker) loop(ctx context.Context) {
	for {
		err := w.session(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		w.sample.errors = append(w.sample.errors, "connection")
		w.recorder.flush(w.server, &w.sample)
		w.server = (w.server + 1) % len(w.addrs)
	}
}

// session runs batches on one connection. It returns nil when all requests have been issued.
func (w *worker) session(ctx context.Context) error {
	conn, err := w.dial(ctx, w.server)
	if err != nil {
		sleep(ctx, redialDelay)
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()

	for {
		w.nextBatch()
		if len(w.holders) == 0 {
			return nil
		}
		if err := w.runBatch(ctx, conn); err != nil {
			return err
		}
		w.recorder.flush(w.server, &w.sample)
	}
}

// nextBatch generates the holder IDs of a batch. There are none if all requests have been issued.
func (w *worker) nextBatch() {
	w.holders = w.holders[:0]
	var buf [64]byte
	for range w.Pipeline {
		n := w.issued.Add(1)
		if w.Requests != 0 && n > w.Requests {
			return
		}
		id := append(buf[:0], w.prefix...)
		id = strconv.AppendInt(id, n, 10)
		w.holders = append(w.holders, string(id))
	}
}

// runBatch acquires, holds and releases the permits of one batch.
func (w *worker) runBatch(ctx context.Context, conn *resp.Conn) error {
	start := time.Now()
	if w.period > 0 {
		start = w.due // measure from the scheduled time, even if it has passed; see the package comment
		w.due = w.due.Add(w.period)
		sleep(ctx, time.Until(start))
	}

	if err := w.acquire(conn, start); err != nil {
		return err
	}
	if len(w.holders) == 0 || w.AcquiresOnly {
		return nil
	}

	// Count the permits only after the grant has arrived and before the release is sent. The server certainly
	// holds them during that time, so a peak above the capacity proves a violation.
	w.gauge.add(len(w.holders))
	sleep(ctx, w.Hold)
	w.gauge.add(-len(w.holders))

	return w.release(conn)
}

// acquire requests a permit for each holder, and drops the holders that got none.
func (w *worker) acquire(conn *resp.Conn, start time.Time) error {
	for _, holder := range w.holders {
		w.target.acquire(conn, w.key, holder, w.Wait)
	}
	conn.SetDeadline(time.Now().Add(w.Wait + w.Hold + replyTimeout)) // also covers the release
	if err := conn.Flush(); err != nil {
		return err
	}

	// Filter w.holders in place.
	requested := w.holders
	w.holders = w.holders[:0]
	for _, holder := range requested {
		reply, err := conn.ReceiveShallow()
		if err != nil {
			return err
		}
		switch reply := reply.(type) {
		case resp.Error:
			w.sample.errors = append(w.sample.errors, reply.Code())
		case nil:
			w.sample.refused++
		default:
			if err := w.target.confirm(conn, w.key, holder, w.Wait); err != nil {
				return err
			}
			w.sample.acquires = append(w.sample.acquires, time.Since(start))
			w.holders = append(w.holders, holder)
		}
	}
	return nil
}

func (w *worker) release(conn *resp.Conn) error {
	for _, holder := range w.holders {
		w.target.release(conn, w.key, holder)
	}
	start := time.Now()
	if err := conn.Flush(); err != nil {
		return err
	}

	for range w.holders {
		reply, err := conn.ReceiveShallow()
		if err != nil {
			return err
		}
		if e, ok := reply.(resp.Error); ok {
			w.sample.errors = append(w.sample.errors, e.Code())
		} else if reply != int64(1) {
			w.sample.errors = append(w.sample.errors, "not-held")
		}
		w.sample.releases = append(w.sample.releases, time.Since(start))
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
