package main

import (
	"github.com/semserver/semserver/cluster"
	"github.com/semserver/semserver/internal/httpapi"
	"github.com/semserver/semserver/server"
)

// spareFiles is the number of file descriptors reserved for storage and listeners.
const spareFiles = 100

// capClients lowers --max-clients to fit the limit on open files, so that a flood of clients cannot keep the
// storage from opening a file. HTTP gets at most an eighth of the files. A limit of 0 means unknown.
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
		log = c.log.Debug // the operator did not ask for more, and plenty remain
	}
	log("the open file limit is too low for --max-clients; raise it with ulimit -n",
		"max_clients", c.server.MaxClients, "limit", limit, "needed", wanted+reserved)
}
