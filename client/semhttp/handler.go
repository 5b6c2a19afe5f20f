package semhttp

import (
	"bufio"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// lingerTimeout is how long a rejected request may go on sending its body.
const lingerTimeout = 5 * time.Second

// Handler returns middleware that holds the permits of a request while next runs. A request that gets none is passed
// to l.ErrorHandler.
//
// The request's context ends if the caller hangs up or a permit is lost, and next must then return. After a loss, the
// caller gets a 503 if next has written nothing. If next has begun a successful response, the Handler aborts it with
// [http.ErrAbortHandler].
//
// With HTTP/1, net/http notices that a caller has hung up only after the request's body has been read. So the Handler reads
// bodies of up to 32 KiB while their requests wait, and up to 32 MiB in all. Any other request stays in the queue after
// its caller has left, and is canceled when next has read its body.
func (l *Limiter) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limits, err := l.limitsOf(r)
		if err != nil {
			l.reject(w, r, err)
			return
		}
		if len(limits) == 0 {
			next.ServeHTTP(w, r)
			return
		}

		r, stopReading := l.readAhead(r)
		h, err := l.acquire(r.Context(), limits)
		stopReading()
		if err != nil {
			l.reject(w, r, err)
			return
		}
		defer h.release()

		tracked := &responseWriter{ResponseWriter: w}
		next.ServeHTTP(tracked, r.WithContext(h.ctx))

		// A handler that is canceled typically just returns. net/http would complete that as a successful response.
		lost := lossOf(h.ctx)
		switch {
		case lost == nil || tracked.hijacked:
		case tracked.status == 0:
			l.handleError(w, r, lost)
		case tracked.status < http.StatusBadRequest:
			panic(http.ErrAbortHandler)
		}
	})
}

// reject answers a request that got no permit.
func (l *Limiter) reject(w http.ResponseWriter, r *http.Request, err error) {
	if !hasHTTP1Body(r) || bodyHasArrived(r) {
		l.handleError(w, r, err)
		return
	}

	// Without this header, net/http would wait for the rest of the body before it sends the response.
	w.Header().Set("Connection", "close")
	l.handleError(w, r, err)

	// Many clients read the response only after they have sent the whole body. If the connection is closed before that,
	// they report a broken pipe instead of the status. So discard the body for a while, like nginx's lingering close.
	controller := http.NewResponseController(w)
	if err := controller.Flush(); err != nil {
		return
	}
	if err := controller.SetReadDeadline(time.Now().Add(lingerTimeout)); err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, r.Body) // the connection is closed in any case
}

// handleError calls l.ErrorHandler or its default.
func (l *Limiter) handleError(w http.ResponseWriter, r *http.Request, err error) {
	if l.ErrorHandler != nil {
		l.ErrorHandler(w, r, err)
		return
	}
	rejection := RejectionFor(err)
	if rejection.Status == http.StatusInternalServerError {
		slog.ErrorContext(r.Context(), "semserver: cannot acquire a permit", "error", err)
	}
	rejection.ServeHTTP(w, r)
}

// responseWriter records whether a response has begun. It offers the optional methods that handlers commonly test for,
// and the others through [http.ResponseController].
type responseWriter struct {
	http.ResponseWriter
	status   int // 0 until the final header is written
	hijacked bool
}

func (w *responseWriter) WriteHeader(status int) {
	informational := status < http.StatusOK && status != http.StatusSwitchingProtocols
	if !informational {
		w.begin(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *responseWriter) Write(p []byte) (int, error) {
	w.begin(http.StatusOK)
	return w.ResponseWriter.Write(p)
}

// Flush implements [http.Flusher].
func (w *responseWriter) Flush() { _ = w.FlushError() }

// FlushError is the Flush that [http.ResponseController] prefers.
func (w *responseWriter) FlushError() error {
	err := http.NewResponseController(w.ResponseWriter).Flush()
	if !errors.Is(err, http.ErrNotSupported) {
		w.begin(http.StatusOK)
	}
	return err
}

// Hijack implements [http.Hijacker].
func (w *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffers, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.hijacked = true
	}
	return conn, buffers, err
}

// Unwrap is for [http.ResponseController].
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *responseWriter) begin(status int) {
	if w.status == 0 {
		w.status = status
	}
}
