package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// memberList caches the latest info of the other members. The Raft configuration alone decides who is
// a member. A memberList is safe for concurrent use.
type memberList struct {
	self   *localNode
	client client
	synced atomic.Bool // a refresh has succeeded since the start

	mu      sync.Mutex
	records map[string]record // by node ID
	polled  time.Time         // when the last poll ended, or the list was created
	commits []commitSample    // one from each recent refresh, oldest first
}

// commitSample records a log index that the leader had committed, and when. Manager.InSync uses the samples.
type commitSample struct {
	index uint64 // the leader's nodeInfo.Applied
	at    time.Time
}

func (s commitSample) outdated() bool { return time.Since(s.at) > maxLag }

// record is what this node knows about a member.
type record struct {
	nodeInfo // zero if unknown; only the metadata if loaded from disk
	// updated is the time of the last contact. Before the first contact, it is the time when the record was created.
	updated time.Time
	// missed is set if the member has failed to answer a poll since the last contact. An old record alone does not show
	// that the member is down. This node may not have polled, for example because its process was frozen.
	missed bool
	moved  move // zero unless the member was found at another address than the configured one
}

// move records that a member was found at another address than the one in the Raft configuration. Connections then go
// to the new address. Only a leader can correct the configuration, so without moves, a cluster whose addresses have
// all changed could never elect one.
type move struct {
	from string // the configured address; the move no longer applies once that changes
	to   string
}

// role returns the member's Raft role, RoleUnknown or RoleUnreachable.
func (r record) role() string {
	switch {
	case r.unreachable():
		return RoleUnreachable
	case !r.running():
		return RoleUnknown
	}
	return r.Role
}

// unreachable reports whether the member has missed a poll, and has not answered for unreachableAfter.
func (r record) unreachable() bool { return r.missed && time.Since(r.updated) >= unreachableAfter }

// reachable reports whether the member is known to run.
func (r record) reachable() bool { return r.running() && !r.unreachable() }

// get returns the record of a member. This node's own record is always current.
func (l *memberList) get(id string) record {
	if id == l.self.id {
		return record{nodeInfo: l.self.info(), updated: time.Now()}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.records[id]
}

// lag returns how many entries a member was behind in the leader's last poll, or nil if that is unknown. Only the
// leader measures the lag. So unlike get, lag reads the cached record even for this node.
func (l *memberList) lag(id string) *int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.records[id]
	if !r.reachable() {
		return nil
	}
	return r.Lag
}

// update stores info that was current at the given time, unless the list has newer info. Mere metadata, such as
// that from members.json, is stored only if the member is unknown so far.
func (l *memberList) update(info nodeInfo, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	r := l.records[info.ID]
	if r.ID != "" && !info.answered() {
		return
	}
	if r.answered() && at.Before(r.updated) {
		return
	}
	r.nodeInfo = info
	r.updated = at
	r.missed = false
	l.records[info.ID] = r
}

// recordMiss notes that a member has not answered a poll.
func (l *memberList) recordMiss(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	r, known := l.records[id]
	if known {
		r.missed = true
		l.records[id] = r
	}
}

// recordCommit adds a sample, and drops the outdated ones.
func (l *memberList) recordCommit(index uint64, at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commits = slices.DeleteFunc(l.commits, commitSample.outdated)
	l.commits = append(l.commits, commitSample{index: index, at: at})
}

// recentCommits returns the samples that are not outdated, oldest first.
func (l *memberList) recentCommits() []commitSample {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.commits), commitSample.outdated)
}

// seed stores the metadata of the nodes that are about to form a cluster. It overwrites any records of them from an
// earlier attempt. Any of these nodes can become the first leader, and must then know which entry versions the others
// support before it writes its first entry.
func (l *memberList) seed(members []metadata) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range members {
		l.records[m.ID] = record{nodeInfo: nodeInfo{metadata: m}, updated: time.Now()}
	}
}

// recordProbe stores a probe result. It reports whether the node is a member.
func (l *memberList) recordProbe(node probeResult) bool {
	s, member := l.self.server(node.ID)
	if !member || node.Cluster != l.self.cluster() {
		return false
	}
	l.update(node.nodeInfo, time.Now())

	var moved move
	if node.dialed != string(s.Address) {
		moved = move{from: string(s.Address), to: node.Address}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.records[node.ID]
	r.moved = moved
	l.records[node.ID] = r
	return true
}

// address returns the current address of a member that Raft knows at the configured address.
func (l *memberList) address(id, configured string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if moved := l.records[id].moved; moved.from == configured {
		return moved.to
	}
	return configured
}

// prune deletes the records of former members, and creates a record for each member that has none. It keeps a recent
// record of a non-member, because the info of a new member arrives before the configuration change does.
func (l *memberList) prune() {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.records, func(id string, r record) bool {
		return !l.self.isMember(id) && time.Since(r.updated) > changeTimeout
	})

	for _, s := range l.self.servers() {
		r := l.records[string(s.ID)]
		if r.updated.IsZero() {
			r.updated = time.Now() // so that a member that never answers becomes unreachable
		}
		if r.moved.from != string(s.Address) {
			r.moved = move{}
		}
		l.records[string(s.ID)] = r
	}
}

// poll probes all members and returns the info of those that answered, including this node, by ID. If
// ctx ends first it returns errTimeout, because a missing answer then says nothing about the member.
func (l *memberList) poll(ctx context.Context) (map[string]nodeInfo, error) {
	return l.pollWith(ctx, l.client)
}

// refreshClient returns the client for the regular requests of refresh.
func (l *memberList) refreshClient() client { return client{self: l.self, keepsConnections: true} }

// pollWith is poll with the given client.
func (l *memberList) pollWith(ctx context.Context, c client) (map[string]nodeInfo, error) {
	// Probe both addresses of a member that has moved, because it may have moved back.
	servers := l.self.servers()
	var addresses []string
	for _, s := range servers {
		id := string(s.ID)
		if id == l.self.id {
			continue
		}
		configured := string(s.Address)
		addresses = append(addresses, configured, l.address(id, configured))
	}

	own := l.self.info()
	live := map[string]nodeInfo{l.self.id: own}
	for _, node := range c.probeAll(ctx, addresses) {
		// This node's index is from before the probe, so entries that were written in the meantime do not count as lag.
		if own.Role == RoleLeader {
			node.Lag = new(max(0, int64(own.Applied)-int64(node.Applied)))
		}
		member := l.recordProbe(node)
		if member {
			live[node.ID] = node.nodeInfo
		}
	}
	if ctx.Err() != nil {
		return nil, errTimeout
	}

	for _, s := range servers {
		if !live[string(s.ID)].answered() {
			l.recordMiss(string(s.ID))
		}
	}
	l.mu.Lock()
	l.polled = time.Now()
	l.mu.Unlock()
	return live, nil
}

// pollIfDue polls the members, unless a poll has just ended. The limit is needed because refresh runs many times a
// second until the list is synced.
func (l *memberList) pollIfDue(ctx context.Context) {
	l.mu.Lock()
	due := time.Since(l.polled) >= l.self.interval()/2 // the shortest pause of sleepJittered
	l.mu.Unlock()

	if due {
		_, _ = l.poll(ctx) // fails only if ctx has ended
	}
}

// refresh updates the list. The leader polls the members, and a follower copies the leader's list. If a follower cannot
// get that list, it polls the members itself. It can then tell whether nodes are down, or only the leader is failing.
func (l *memberList) refresh(ctx context.Context) {
	l.prune()

	var err error
	if l.self.leading() {
		l.recordCommit(l.self.raft.AppliedIndex(), time.Now()) // so that InSync has a sample if this node steps down
		_, err = l.pollWith(ctx, l.refreshClient())
	} else {
		err = l.copyFromLeader(ctx)
	}
	if err != nil {
		l.pollIfDue(ctx)
		return
	}

	// A new node can reach the leader before it has received the configuration. It does not know who the members are
	// until then, so its list does not count as synced.
	if l.self.isMember(l.self.id) {
		l.synced.Store(true)
	}
}

// copyFromLeader updates the records from the leader's list.
func (l *memberList) copyFromLeader(ctx context.Context) error {
	id, address := l.self.leader()
	if id == "" || id == l.self.id { // this node may be elected, but not leading yet
		return errNoLeader
	}

	asked := time.Now()
	resp, err := l.refreshClient().call(ctx, l.address(id, address), request{Op: opMembers}, probeTimeout)
	if err != nil {
		return err
	}
	for _, m := range resp.Members {
		l.update(m.Info, time.Now().Add(-m.Age))
		if m.Missed {
			l.recordMiss(m.Info.ID)
		}
		if m.Info.ID == id {
			l.recordCommit(m.Info.Applied, asked)
		}
	}
	return nil
}

// report returns the known members in configuration order.
func (l *memberList) report() []memberReport {
	var members []memberReport
	for _, s := range l.self.servers() {
		if r := l.get(string(s.ID)); r.ID != "" {
			members = append(members, memberReport{Info: r.nodeInfo, Age: time.Since(r.updated), Missed: r.missed})
		}
	}
	return members
}

// findLeader returns the leader's address, or "" if there is none or it is this node. If Raft knows of no
// leader, findLeader runs discovery: a node that has moved or was removed receives no heartbeats.
func (l *memberList) findLeader(ctx context.Context) string {
	id, address := l.self.leader()
	if id == l.self.id {
		return ""
	}
	if id != "" {
		return l.address(id, address)
	}

	nodes := l.client.discover(ctx)
	for _, node := range nodes {
		l.recordProbe(node)
	}
	return l.client.leaderAmong(nodes, l.self.cluster())
}

// checkVersions returns an error if a member is known to have no entry version in common with this node.
func (l *memberList) checkVersions(id string) error {
	r := l.get(id)
	own := l.self.Versions
	if r.ID == "" || !own.intersect(r.Versions).empty() {
		return nil
	}
	return fmt.Errorf("node %s has data versions %d to %d, and this build needs %d to %d; "+
		"stop all nodes with the older build, and start them with the newer, or remove those that are gone",
		r.Label, r.Versions.Oldest, r.Versions.Newest, own.Oldest, own.Newest)
}

// checkAllVersions returns the first error of checkVersions for any member.
func (l *memberList) checkAllVersions() error {
	for _, s := range l.self.servers() {
		if err := l.checkVersions(string(s.ID)); err != nil {
			return err
		}
	}
	return nil
}

// commonVersions returns the entry versions that all known members support, and whether every member
// is known.
func (l *memberList) commonVersions() (common VersionRange, complete bool) {
	common = l.self.Versions
	complete = true
	for _, s := range l.self.servers() {
		if string(s.ID) == l.self.id {
			continue
		}
		r := l.get(string(s.ID))
		if r.ID == "" {
			complete = false
			continue
		}
		common = common.intersect(r.Versions)
	}
	return common, complete
}
