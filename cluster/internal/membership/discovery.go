package membership

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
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
	_, err := c.self.Network.Call(ctx, address, request{Op: opInfo}, &resp)
	return resp.Info, err
}

// discover probes the join addresses, the members, the founder and any extra addresses.
func (c client) discover(ctx context.Context, extra ...string) []probeResult {
	addresses := slices.Concat(c.self.Join, extra)
	for _, s := range c.self.servers() {
		if string(s.Address) != c.self.address { // includes this node's old address, to find a duplicate
			addresses = append(addresses, string(s.Address))
		}
	}
	if founder := c.self.Identity.Get().Founder; founder != nil && !c.self.listedAt(c.self.id, c.self.address) {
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
	found := make(map[string]probeResult)
	probe := func(address string) {
		switch info, err := c.probe(ctx, address); {
		case err != nil || info.ID == "" || info.Process == c.self.process:
		case info.ID == c.self.id:
			c.duplicateFound(address)
		default:
			mu.Lock()
			defer mu.Unlock()
			if _, ok := found[info.ID]; !ok || address == info.Address {
				found[info.ID] = probeResult{info, address}
			}
		}
	}
	var wg sync.WaitGroup
	for _, address := range slices.Compact(slices.Sorted(slices.Values(addresses))) {
		wg.Go(func() {
			for _, resolved := range expandDNS(ctx, address) {
				wg.Go(func() { probe(resolved) })
			}
		})
	}
	wg.Wait()
	return slices.SortedFunc(maps.Values(found), func(a, b probeResult) int { return cmp.Compare(a.ID, b.ID) })
}

// duplicateFound handles another process with this node's ID. This node stops unless its own
// configuration lists it at its address. Each copy decides alone, so both may stop, or neither.
func (c client) duplicateFound(address string) {
	c.self.logLimited(slog.LevelError, "another process runs on a copy of this node's data directory", "address", address)
	if !c.self.listedAt(c.self.id, c.self.address) {
		c.self.stop(errDuplicate)
	}
}

// expandDNS expands a DNS name that stands for several nodes, such as a headless service in Kubernetes.
// The result includes the name itself, because a certificate may be valid only for the name.
func expandDNS(ctx context.Context, address string) []string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil
	}
	addresses := []string{address}
	if ips, _ := net.DefaultResolver.LookupHost(ctx, host); len(ips) > 1 {
		for _, ip := range ips {
			addresses = append(addresses, net.JoinHostPort(ip, port))
		}
	}
	return addresses
}

// leaderAmong returns the address of the cluster's leader according to the given nodes.
// It returns "" if they know of no leader other than this node.
func (c client) leaderAmong(nodes []probeResult, cluster string) (address string) {
	for _, node := range nodes {
		switch {
		case node.Cluster != cluster:
		case node.Role == RoleLeader:
			return node.dialed
		case node.Leader.Node != c.self.id:
			address = cmp.Or(address, node.Leader.Address)
		}
	}
	return address
}
