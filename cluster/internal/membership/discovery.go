package membership

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// probeResult is a node's info and the address at which it answered.
type probeResult struct {
	nodeInfo
	dialed string
}

// probe asks the node at address for its info.
func (c client) probe(ctx context.Context, address string) (nodeInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var resp response
	_, err := c.send(ctx, address, request{Op: opInfo, Process: c.self.process}, &resp)
	return resp.Info, err
}

// discover probes the join addresses, the members, the founder and any extra addresses.
func (c client) discover(ctx context.Context, extra ...string) []probeResult {
	addresses := slices.Concat(c.self.Join, extra)

	// Skip only this node's current address. If the configuration lists this node at another one, probe that too,
	// because a process with the same node ID may still be running there.
	for _, s := range c.self.servers() {
		if string(s.Address) != c.self.address {
			addresses = append(addresses, string(s.Address))
		}
	}

	// Until the Raft configuration lists this node, the founder may be the only member that this node knows of.
	founder := c.self.Identity.Get().Founder
	if founder != nil && !c.self.listedAtOwnAddress() {
		addresses = append(addresses, founder.Address)
	}
	return c.probeAll(ctx, addresses)
}

// probeAll probes addresses in parallel for at most probeTimeout. It returns one result for each other
// node that answered, sorted by ID, and prefers the result from the node's advertised address.
func (c client) probeAll(ctx context.Context, addresses []string) []probeResult {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	var mu sync.Mutex
	found := make(map[string]probeResult) // by node ID
	probe := func(address string) {
		info, ok := c.probeOther(ctx, address)
		if !ok {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		_, answeredBefore := found[info.ID]
		if !answeredBefore || address == info.Address {
			found[info.ID] = probeResult{nodeInfo: info, dialed: address}
		}
	}

	// Names are resolved in parallel too, so that a slow one delays no other.
	distinct := slices.Compact(slices.Sorted(slices.Values(addresses)))
	var wg sync.WaitGroup
	for _, address := range distinct {
		wg.Go(func() {
			for _, resolved := range expandDNS(ctx, address) {
				wg.Go(func() { probe(resolved) })
			}
		})
	}
	wg.Wait()

	return slices.SortedFunc(maps.Values(found), func(a, b probeResult) int { return cmp.Compare(a.ID, b.ID) })
}

// probeOther is like probe, but reports false unless a node other than this one answers.
func (c client) probeOther(ctx context.Context, address string) (nodeInfo, bool) {
	info, err := c.probe(ctx, address)
	if err != nil || info.ID == "" || info.Process == c.self.process {
		return nodeInfo{}, false
	}
	if info.ID == c.self.id {
		c.duplicateFound(address, info)
		return nodeInfo{}, false
	}
	return info, true
}

// duplicateFound handles another process with this node's ID, which means that a data directory was copied. This node
// keeps running only if its Raft configuration lists it at its current address. The two processes do not coordinate,
// so it can happen that both stop.
//
// That rule is not enough if this node is the cluster's only voter, because each copy elects itself and then lists its
// own address. So if both processes run Raft, the younger one stops; see awaitYoungerCopy. If the other process is
// still starting, this node keeps running. The other process makes the same check, and stops itself.
func (c client) duplicateFound(address string, other nodeInfo) {
	c.self.logLimited(slog.LevelError, "another process runs on a copy of this node's data directory", "address", address)

	bothCanGrant := c.self.onlyVoter() && other.running()
	older := c.self.started.Load() && other.Uptime < time.Since(c.self.created)
	switch {
	case !c.self.listedAtOwnAddress():
		c.self.stop(errDuplicate)
	case bothCanGrant && older:
		c.awaitYoungerCopy(other)
	case bothCanGrant:
		c.self.stop(errDuplicate)
	}
}

// awaitYoungerCopy gives a younger copy of this node time to stop itself, because the clients that hold permits
// probably use this older process. It does not block, but schedules another check. If the copy still runs after
// listenTime, the copy evidently cannot find this process, so this process stops instead.
func (c client) awaitYoungerCopy(other nodeInfo) {
	firstFound, _ := c.self.youngerCopies.LoadOrStore(other.Process, time.Now())
	if time.Since(firstFound.(time.Time)) > listenTime {
		c.self.stop(errDuplicate)
		return
	}
	c.self.copySuspected.Store(true)
}

// expandDNS expands a DNS name that stands for several nodes, such as a headless service in Kubernetes.
// The result includes the name itself, because a certificate may be valid only for the name.
func expandDNS(ctx context.Context, address string) []string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil
	}
	addresses := []string{address}
	ips, _ := net.DefaultResolver.LookupHost(ctx, host) // if this fails, so does the probe of the name
	if len(ips) > 1 {
		for _, ip := range ips {
			addresses = append(addresses, net.JoinHostPort(ip, port))
		}
	}
	return addresses
}

// leaderAmong returns the address of the cluster's leader according to the given nodes.
// It returns "" if they know of no leader other than this node.
func (c client) leaderAmong(nodes []probeResult, cluster string) string {
	var reported string // the leader's address according to a follower; used if the leader has not answered
	for _, node := range nodes {
		if node.Cluster != cluster {
			continue
		}
		if node.Role == RoleLeader {
			return node.dialed
		}
		if reported == "" && node.Leader.Node != c.self.id {
			reported = node.Leader.Address
		}
	}
	return reported
}
