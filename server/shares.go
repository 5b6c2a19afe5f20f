package server

import (
	"sync/atomic"

	"github.com/semserver/semserver/internal/budget"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

// maxResultBytes limits the unfetched results of one connection's ASYNC waits. Above it, the connection cannot start
// another wait. The backend no longer counts a wait that has ended, so its limits do not cover these.
const maxResultBytes = budget.DefaultLimit

// usage counts what one user has on this server. If there are several users, none may use up a limit that all of them
// share.
type usage struct {
	waits atomic.Int64 // open waits and unfetched results
}

// usageOf returns the usage of a user. It is kept by name, so that it survives a reload of the users.
func (s *Server) usageOf(name string) *usage {
	u, ok := s.usages.Load(name)
	if !ok {
		u, _ = s.usages.LoadOrStore(name, new(usage))
	}
	return u.(*usage)
}

// maxWaitsPerUser is only a tenth of Limits.MaxWaitersAll. In cluster mode that limit covers all nodes, and a user can
// connect to each of them.
func (s *Server) maxWaitsPerUser() int64 {
	return int64(max(1, s.cfg.Limits.MaxWaitersAll/10))
}

// applyShares keeps a call within the shares of its user. It returns an error if the user has too many connections.
func (c *conn) applyShares(call *command.Call) error {
	// A client of the default user need not send AUTH, so its first other command pins the connection.
	if !c.pinned && !call.Spec.Has(command.NoAuth) {
		if err := c.pin(c.user.Name); err != nil {
			return err
		}
	}

	if call.MayWait && c.tx == nil { // a transaction ignores WAIT
		c.limitWait(call)
	}
	return nil
}

// limitWait disables the wait of an Acquire if the client may not start another one. The request still goes to the
// backend, because it needs no wait if a permit is free, or if it is the retry of a holder.
func (c *conn) limitWait(call *command.Call) {
	if err := c.checkRoomToWait(); err != nil {
		call.DisableWait(err)
	}
}

// checkRoomToWait returns an error if the client may not start another wait. Requests that are on their way to the
// backend are not counted yet, so each connection can exceed the limits by one batch.
func (c *conn) checkRoomToWait() error {
	if c.waits.resultBytes() >= maxResultBytes {
		return errTooManyResults
	}
	if !c.users.shared {
		return nil
	}

	limit := c.server.maxWaitsPerUser()
	if c.server.usageOf(c.user.Name).waits.Load() >= limit {
		return semaphore.Errorf(semaphore.CodeQueueFull, "this user has %d waiters on this server, its share of --max-waiters-all", limit)
	}
	return nil
}
