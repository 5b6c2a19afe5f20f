package membership

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/internal/loglimit"
)

// flapInterval is the minimum time between two warnings about the same peer.
const flapInterval = 5 * time.Second

// peerHealth logs once when a peer becomes unreachable and once when it recovers. Raft's own message
// for every failed attempt goes to the debug log. A peerHealth is safe for concurrent use.
type peerHealth struct {
	self *localNode
	list *memberList

	mu      sync.Mutex
	outages map[string]outage // the latest outage of each member
}

// outage is a period in which the RPCs to a member fail.
type outage struct {
	start       time.Time // when the warning was logged
	lastFailure time.Time
	ongoing     bool // the recovery has not been logged
}

// failed starts an outage, unless one is ongoing or has started within flapInterval.
func (h *peerHealth) failed(id, address string, err error) {
	h.mu.Lock()
	o := h.outages[id]
	o.lastFailure = time.Now()
	starts := !o.ongoing && time.Since(o.start) >= flapInterval
	if starts {
		o.start = o.lastFailure
		o.ongoing = true
	}
	h.outages[id] = o
	h.mu.Unlock()

	if starts {
		h.logger(id, address).Warn("node is unreachable", "error", err)
	}
}

// succeeded ends the member's outage, if there is one.
func (h *peerHealth) succeeded(id, address string) {
	h.mu.Lock()
	o := h.outages[id]
	ends := o.ongoing
	o.ongoing = false
	h.outages[id] = o
	h.mu.Unlock()

	if ends {
		h.logger(id, address).Info("node is reachable again", "after", time.Since(o.start).Round(time.Millisecond))
	}
}

func (h *peerHealth) logger(id, address string) *slog.Logger {
	return h.self.Logger.With("node", id, "label", h.list.get(id).Label, "address", address)
}

// inconclusive reports whether err only means that this node is starting or stopping, or that a
// connection has to be reopened.
func inconclusive(err error) bool {
	return errors.Is(err, errStarting) ||
		errors.Is(err, raft.ErrTransportShutdown) ||
		errors.Is(err, net.ErrClosed) ||
		errors.Is(err, io.EOF) ||
		errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
}

// sweep forgets former members. It also ends the outage of each member that has answered a poll well after its last
// failed RPC. This matters after this node has lost its leadership: a follower sends no Raft RPCs, so Observe would
// never see the member recover.
func (h *peerHealth) sweep() {
	var recovered []record
	h.mu.Lock()
	for id, o := range h.outages {
		if !h.self.isMember(id) {
			delete(h.outages, id)
			continue
		}
		r := h.list.get(id)
		heardFromSince := r.running() && r.updated.Sub(o.lastFailure) > unreachableAfter
		if o.ongoing && heardFromSince {
			recovered = append(recovered, r)
		}
	}
	h.mu.Unlock()

	for _, r := range recovered {
		h.succeeded(r.ID, r.Address)
	}
}

// absences has the members that this node found unreachable while it was the leader, by ID.
type absences map[string]*absence

type absence struct {
	loglimit.Problem
	log *slog.Logger // names the member, even after its removal
}

// check logs an error for each member that stays unreachable for absencePatience, and logs again when the member is
// back or removed. Only the leader logs the error, so that the other nodes do not repeat it. If there is no leader, all
// nodes report that they are not ready instead.
func (a absences) check(h *peerHealth) {
	unreachable := func(id string) bool { return h.self.isMember(id) && h.list.get(id).unreachable() }
	for id, member := range a {
		if !unreachable(id) {
			member.End(member.log)
			delete(a, id)
		}
	}
	if !h.self.leading() {
		return
	}

	for _, s := range h.self.servers() {
		id := string(s.ID)
		if !unreachable(id) {
			continue
		}
		if a[id] == nil {
			a[id] = &absence{log: h.logger(id, string(s.Address))}
		}
		a[id].Persists(a[id].log, h.self.patience,
			"node stays unreachable; check the network, and then start it, replace it, or remove it with semctl node remove")
	}
}
