package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/semserver/semserver/internal/limit"
)

const (
	// maxConcurrentReads is the width of each gate for reads. A read returns at most semaphore.MaxCount rows at a time, so
	// this port has as many rows in progress as the Redis port.
	maxConcurrentReads = 4
	readQueueTimeout   = 5 * time.Second
)

// newConns returns the table of connections. Only half of them can be long polls, so there is always one to evict.
func newConns(maxConns int) *limit.Conns {
	return limit.NewConns(limit.ConnsConfig{Max: maxConns, MaxPinned: maxConns / 2})
}

// pinForLongPoll protects the request's connection from eviction, unless the client has its share of long polls. One
// address can take half of them. A user can take four fifths, because many honest clients can share a user.
func pinForLongPoll(r *request) bool {
	return connOf(r.Request).slot.Pin(r.runner.User().Name, limit.Share{User: 4, Address: 1})
}

// gated returns an operation that runs op inside a gate, so that expensive reads cannot crowd out acquires.
func gated(gate *limit.Gate, op operation) operation {
	return func(r *request) response {
		return readInside(gate, r.Request, r.runner.User().Name, func() response { return op(r) })
	}
}

// readInside calls read inside a gate. It leaves the gate before the response is written, so a slow client cannot block it.
// user is empty without a login.
func readInside(gate *limit.Gate, r *http.Request, user string, read func() response) response {
	ctx, cancel := context.WithTimeout(r.Context(), readQueueTimeout)
	defer cancel()

	conn := connOf(r)
	leave, ok := gate.Enter(ctx, limit.Client{User: user, Address: conn.IP()}, 1)
	if !ok {
		return errorResponse(errTooManyReads)
	}
	defer leave()

	// Charge the response before the next read can start, so that only those inside the gate are outside the buffer limit.
	resp := read()
	conn.account.Set(resp.size())
	return resp
}
