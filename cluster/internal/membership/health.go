package membership

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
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

type outage struct {
	start, lastFailure time.Time
	ongoing            bool
}

// observe records the result of a Raft RPC.
func (h *peerHealth) observe(id, address string, err error) {
	if err != nil && inconclusive(err) {
		return
	}
	h.mu.Lock()
	before := h.outages[id]
	o := before
	if err == nil {
		o.ongoing = false
	} else {
		o.lastFailure = time.Now()
		if !o.ongoing && time.Since(o.start) >= flapInterval {
			o.start, o.ongoing = o.lastFailure, true
		}
	}
	h.outages[id] = o
	h.mu.Unlock()

	if o.ongoing == before.ongoing {
		return
	}
	log := h.self.Logger.With("node", id, "label", h.list.get(id).Label, "address", address)
	if o.ongoing {
		log.Warn("node is unreachable", "error", err)
	} else {
		log.Info("node is reachable again", "after", time.Since(o.start).Round(time.Millisecond))
	}
}

// inconclusive reports whether err only means that this node is starting or stopping, or that a
// connection has to be reopened.
func inconclusive(err error) bool {
	return slices.ContainsFunc(
		[]error{errStarting, raft.ErrTransportShutdown, net.ErrClosed, io.EOF, syscall.ECONNRESET, syscall.EPIPE},
		func(target error) bool { return errors.Is(err, target) })
}

// sweep drops former members and ends the outages that the member list shows to be over. A follower
// sends no Raft RPCs, so it would not notice the recovery otherwise.
func (h *peerHealth) sweep() {
	var recovered []record
	h.mu.Lock()
	for id, o := range h.outages {
		r := h.list.get(id)
		if _, member := h.self.server(id); !member {
			delete(h.outages, id)
		} else if o.ongoing && r.running() && r.updated.Sub(o.lastFailure) > unreachableAfter {
			recovered = append(recovered, r)
		}
	}
	h.mu.Unlock()
	for _, r := range recovered {
		h.observe(r.ID, r.Address, nil)
	}
}
