package main

import (
	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/internal/httpapi"
	"github.com/semserver/semserver/server"
)

// spareFiles is the number of file descriptors reserved for storage and listeners.
const spareFiles = 100

// capClients lowers --max-clients and sets the number of HTTP connections to fit limit, the process's limit on open
// files. Otherwise a flood of clients could use up the file descriptors that the storage needs. HTTP gets at most an
// eighth of the limit. A limit of 0 means unknown.
func (c *config) capClients(limit uint64) {
	c.maxHTTPConns = httpapi.DefaultMaxConns
	if limit > 0 {
		c.maxHTTPConns = int(min(httpapi.DefaultMaxConns, max(1, limit/8)))
	}

	reserved := spareFiles + c.maxHTTPConns
	if c.cluster.PeerListen != "" {
		reserved += cluster.MaxPeerConns
	}
	wanted := c.server.MaxClients
	if limit == 0 || limit >= uint64(wanted+reserved) {
		return
	}

	// With a very low limit the reserve would leave nothing, so clients get at least half.
	available := max(int(limit)-reserved, int(limit)/2, 1)
	c.server.MaxClients = min(wanted, available)

	log := c.log.Warn
	if wanted == server.DefaultConfig().MaxClients && c.server.MaxClients >= wanted/2 {
		log = c.log.Debug // --max-clients is at its default, and at least half of that remains
	}
	log("the open file limit is too low for --max-clients; raise it with ulimit -n",
		"max_clients", c.server.MaxClients, "limit", limit, "needed", wanted+reserved)
}
