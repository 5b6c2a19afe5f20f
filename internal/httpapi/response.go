package httpapi

import (
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// response is an encoded response of the API. It is a value, so that the cache can send it any number of times.
type response struct {
	status      int
	body        []byte        // nil for status 204
	contentType string        // of body
	cachedAt    time.Time     // zero if it is not cached
	retryAfter  time.Duration // until a retry can succeed; 0 if that is unknown
}

func okResponse(body any) response { return jsonResponse(http.StatusOK, body) }

// replyResponse encodes the error of a reply, or else the body that convert makes of its value.
func replyResponse[Value, Body any](reply semaphore.Reply, convert func(Value) Body) response {
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	return okResponse(convert(reply.Value.(Value)))
}

// emptyResponse is like replyResponse, for a reply without a value.
func emptyResponse(reply semaphore.Reply) response {
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	return response{status: http.StatusNoContent}
}

// errorResponse encodes an error. An error that is not a *semaphore.Error comes from a bug. It is reported as
// UNCERTAIN, because the request may have been applied.
func errorResponse(err error) response {
	coded, ok := errors.AsType[*semaphore.Error](err)
	if !ok {
		coded = semaphore.Errorf(semaphore.CodeUncertain, "internal error: %v", err)
	}
	return failureResponse(coded, wire.Error{})
}

// failureResponse encodes err together with the optional fields in details.
func failureResponse(err *semaphore.Error, details wire.Error) response {
	details.Code = string(err.Code)
	details.Message = err.Message
	return jsonResponse(statusOf(err.Code), wire.Failure{Error: details})
}

// refusalResponse encodes err for an Acquire that got no permit, with the reason and the time until a retry.
func refusalResponse(err *semaphore.Error, reply semaphore.Reply) response {
	resp := failureResponse(err, wire.Error{
		RetryAfterMS: wire.DelayMillis(reply.RetryAfter),
		WaitReason:   reply.WaitReason.String(),
	})
	resp.retryAfter = reply.RetryAfter
	return resp
}

func jsonResponse(status int, body any) response {
	encoded, err := json.Marshal(body)
	if err != nil {
		return errorResponse(err)
	}
	return response{status: status, body: append(encoded, '\n'), contentType: "application/json"}
}

// size returns the memory that the body occupies.
func (resp response) size() int { return cap(resp.body) }

// ServeHTTP sends the response. Until it is written, it counts toward Config.Buffers.
func (resp response) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	account := connOf(r).account
	account.Set(resp.size())
	defer account.Set(0)

	header := w.Header()
	header.Set("Cache-Control", "no-store")
	if resp.body != nil {
		header.Set("Content-Type", resp.contentType)
		header.Set("Content-Length", strconv.Itoa(len(resp.body)))
		header.Set("X-Content-Type-Options", "nosniff")
	}

	// The console adds the age of a response to the durations that it shows. The standard Age header counts whole
	// seconds, which is too coarse for that.
	if !resp.cachedAt.IsZero() {
		age := time.Since(resp.cachedAt)
		header.Set("Age-Ms", strconv.FormatInt(age.Milliseconds(), 10))
	}

	switch resp.status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		seconds := int64(math.Ceil(resp.retryAfter.Seconds()))
		header.Set("Retry-After", strconv.FormatInt(max(1, seconds), 10))
	case http.StatusUnauthorized:
		// A Basic challenge would make the browser cover the console with its own login dialog.
		fromConsole := r.Header.Get("X-Requested-With") != ""
		if !fromConsole {
			header.Add("WWW-Authenticate", `Basic realm="semserver", charset="UTF-8"`)
		}
		header.Add("WWW-Authenticate", `Bearer realm="semserver"`)
	}

	w.WriteHeader(resp.status)
	_, _ = w.Write(resp.body) // fails only if the client is gone
}
