package bench

import (
	"context"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

const redialDelay = 50 * time.Millisecond

// worker is one client. It reuses its buffers, because it may share a machine with the server.
type worker struct {
	*run
	key     string
	gauge   *gauge
	server  int           // index into addrs
	period  time.Duration // between batches; 0 without a rate
	due     time.Time     // of the next batch
	holders []string      // of the current batch
	sample  sample
}

func newWorker(r *run, id int) *worker {
	w := &worker{run: r, key: r.keys[id%len(r.keys)], gauge: &r.held[id%len(r.keys)], server: id % len(r.addrs)}
	if r.Rate > 0 {
		w.period = time.Duration(float64(r.Clients*r.Pipeline) / r.Rate * float64(time.Second))
		w.due = time.Now().Add(w.period * time.Duration(id) / time.Duration(r.Clients)) // stagger the workers
	}
	return w
}

// loop runs until the benchmark ends. After a connection error, it moves to the next server.
func (w *worker) loop(ctx context.Context) {
	for w.session(ctx) != nil && ctx.Err() == nil {
		w.sample.errors = append(w.sample.errors, "connection")
		w.recorder.flush(w.server, &w.sample)
		w.server = (w.server + 1) % len(w.addrs)
	}
}

// session runs batches on one connection. It returns nil when all requests have been issued.
func (w *worker) session(ctx context.Context) error {
	conn, err := w.dialers[w.server].Dial(ctx, w.addrs[w.server])
	if err != nil {
		sleep(ctx, redialDelay)
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for w.nextBatch() {
		start := time.Now()
		if w.period > 0 {
			start, w.due = w.due, w.due.Add(w.period)
			sleep(ctx, time.Until(start))
		}
		if err := w.acquire(conn, start); err != nil {
			return err
		}
		if len(w.holders) > 0 && !w.AcquiresOnly {
			// The permits are certainly held during this interval, so the peak is never too high.
			w.gauge.add(len(w.holders))
			sleep(ctx, w.Hold)
			w.gauge.add(-len(w.holders))
			if err := w.release(conn); err != nil {
				return err
			}
		}
		w.recorder.flush(w.server, &w.sample)
	}
	return nil
}

// nextBatch generates the holder IDs of a batch, and reports whether there are any.
func (w *worker) nextBatch() bool {
	w.holders = w.holders[:0]
	var buf [64]byte
	for range w.Pipeline {
		if n := w.issued.Add(1); w.Requests == 0 || n <= w.Requests {
			w.holders = append(w.holders, string(strconv.AppendInt(append(buf[:0], w.prefix...), n, 10)))
		}
	}
	return len(w.holders) > 0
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
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
}
