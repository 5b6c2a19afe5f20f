package httpapi

import (
	"encoding/json"
	"math"
	"net/http"
	"strconv"
	"time"
)

// response is an encoded response of the API. It can be sent any number of times.
type response struct {
	status     int
	body       []byte
	cachedAt   time.Time     // zero if it is not cached
	retryAfter time.Duration // for the header Retry-After; 0 if unknown
}

// newResponse encodes the result of an operation: an error, nil for no content, a response, or a JSON value.
func newResponse(value any, err error) response {
	switch encoded, ok := value.(response); {
	case err != nil:
		return errorResponse(err)
	case ok:
		return encoded
	case value == nil:
		return response{status: http.StatusNoContent}
	}
	return encode(http.StatusOK, value)
}

func encode(status int, value any) response {
	body, err := json.Marshal(value)
	if err != nil {
		return errorResponse(err)
	}
	return response{status: status, body: append(body, '\n')}
}

func (p response) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	if p.body != nil {
		h.Set("Content-Type", "application/json")
		h.Set("Content-Length", strconv.Itoa(len(p.body)))
		h.Set("X-Content-Type-Options", "nosniff")
	}
	if !p.cachedAt.IsZero() {
		h.Set("Age-Ms", strconv.FormatInt(time.Since(p.cachedAt).Milliseconds(), 10))
	}
	switch p.status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		seconds := max(1, int64(math.Ceil(p.retryAfter.Seconds())))
		h.Set("Retry-After", strconv.FormatInt(seconds, 10))
	case http.StatusUnauthorized:
		if r.Header.Get("X-Requested-With") == "" { // a browser would cover the console with its own login dialog
			h.Add("WWW-Authenticate", `Basic realm="semserver", charset="UTF-8"`)
		}
		h.Add("WWW-Authenticate", `Bearer realm="semserver"`)
	}
	w.WriteHeader(p.status)
	_, _ = w.Write(p.body) // fails only if the client is gone
}
