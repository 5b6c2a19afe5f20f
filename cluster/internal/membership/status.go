package membership

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Member describes one node of the cluster.
type Member struct {
	ID      string // Raft server ID
	Label   string // empty if unknown
	Address string // peer address; empty for a standalone node
	Role    string // RoleLeader, "follower", "candidate", RoleUnreachable or RoleUnknown
	Voter   bool
	Self    bool  // it is the node that was asked
	Applied int64 // last applied log index; -1 if unknown

	Reachable bool          // it runs, and is not RoleUnreachable
	Version   string        // of its binary; empty if unknown
	Uptime    time.Duration // 0 unless it is reachable
	Lag       int64         // log entries that it is behind the leader; -1 if unknown
}

// Members returns the members sorted by label. Details of other members are a second or two old.
func (m *Manager) Members() []Member {
	leader, _ := m.self.leader()
	var members []Member
	for _, s := range m.self.servers() {
		id := string(s.ID)
		r := m.list.get(id)
		member := Member{
			ID:        id,
			Label:     r.Label,
			Role:      r.role(),
			Voter:     s.Suffrage == raft.Voter,
			Self:      id == m.self.id,
			Applied:   -1,
			Reachable: r.reachable(),
			Version:   r.Version,
			Lag:       -1,
		}
		if member.Reachable {
			member.Uptime = r.Uptime + time.Since(r.updated)
		}
		if !m.self.standalone() {
			member.Address = string(s.Address)
		}
		if r.Applied > 0 || member.Self {
			member.Applied = int64(r.Applied)
		}

		// Raft learns of a new leader before the list does. Never report two leaders.
		if id == leader && member.Role != RoleUnreachable {
			member.Role = RoleLeader
		} else if leader != "" && member.Role == RoleLeader {
			member.Role = "follower"
		}

		lag := m.list.lag(id)
		if id == leader && member.Reachable {
			member.Lag = 0
		} else if leader != "" && lag != nil {
			member.Lag = *lag
		}
		members = append(members, member)
	}

	// Two members can have the same label. Their IDs then keep the order stable.
	slices.SortFunc(members, func(a, b Member) int {
		return cmp.Or(cmp.Compare(a.Label, b.Label), cmp.Compare(a.ID, b.ID))
	})
	return members
}

// IsMember reports whether the node is a voter or non-voter in the latest configuration.
func (m *Manager) IsMember(id string) bool { return m.self.isMember(id) }

// Leader returns the leader's ID and current peer address. Both are empty if no leader is known.
func (m *Manager) Leader() (id, address string) {
	id, address = m.self.leader()
	return id, m.list.address(id, address)
}

// EntryVersion returns the newest version of the log entry format that all members support. In a rolling upgrade, the
// cluster thus switches to a new version when its last node is upgraded.
//
// While the versions of some member are unknown, EntryVersion returns the oldest version that all known members
// support. The result can therefore decrease, but it is always within Config.Versions. EntryVersion does no I/O and
// can be called for every entry.
func (m *Manager) EntryVersion() int {
	own := m.self.Versions
	if own.Oldest == own.Newest {
		return own.Newest
	}
	common, complete := m.list.commonVersions()
	version := common.Newest
	if !complete {
		version = min(version, common.Oldest)
	}
	return max(version, own.Oldest)
}

// Checksums returns the latest known checksum of every voter by ID, or the zero Checksum if none is known.
// This node's checksum is current. The others are from the last contact, normally a second or two ago.
func (m *Manager) Checksums() map[string]Checksum {
	sums := make(map[string]Checksum)
	for _, id := range m.self.voters() {
		sums[id] = m.list.get(id).Checksum
	}
	return sums
}

// Ready returns nil if the node can serve requests, and otherwise the reason. The caller sets hasLeader if
// this node leads or can forward requests to the leader.
func (m *Manager) Ready(hasLeader bool) error {
	if err := m.self.stopError(); err != nil {
		return err
	}
	if hasLeader {
		if !m.list.synced.Load() {
			return errors.New("waiting for the member list")
		}
		return m.stalledLeader()
	}
	if !m.self.standalone() && !m.self.hasState() {
		return m.bootstrapper.status()
	}

	// No leader takes requests. Tell the operator why, if this node knows.
	if err := m.list.checkAllVersions(); err != nil {
		return err
	}
	if err := m.stalledLeader(); err != nil {
		return err
	}
	if err := m.list.missingQuorum(); err != nil {
		return fmt.Errorf("%w: %w; check the network, and that the other nodes run", errNoLeader, err)
	}
	return errNoLeader
}

// InSync returns nil if the quorum can rely on this node, and otherwise the reason. The node must be a voter, and its
// log must be at most maxLag behind the leader's commits. InSync says nothing about the other members.
//
// The lag is measured in time, because no number of entries suits every cluster. A busy cluster writes thousands of
// entries in a second. In a quiet cluster, a follower can be stuck for hours and lack only a few.
func (m *Manager) InSync() error {
	if m.self.leading() {
		return nil
	}

	commits := m.list.recentCommits()
	if len(commits) == 0 {
		return errors.New("this node cannot ask the leader for its progress; if that lasts, check the network between the nodes")
	}

	// The last index of the log would not do, because it may belong to an entry of a deposed leader.
	applied := m.self.raft.AppliedIndex()
	if applied < commits[0].index {
		missing := commits[len(commits)-1].index - applied
		return fmt.Errorf("this node is %d log entries behind the leader; if it does not catch up, check the network and its disk", missing)
	}

	if !slices.Contains(m.self.voters(), m.self.id) {
		return errors.New("this node does not vote yet")
	}
	return nil
}

// stalledLeader returns an error if there is a leader that commits nothing.
func (m *Manager) stalledLeader() error {
	leader, _ := m.self.leader()
	if r := m.list.get(leader); r.Writes.CommitsStalled && !r.unreachable() {
		return fmt.Errorf("the leader (%s) cannot commit requests; check the network between the nodes, their disks, and its log", r.Label)
	}
	return nil
}

// missingQuorum returns an error if too many voters are unreachable to elect a leader. That error leads the operator to
// --recover-single, which can lose data. So a voter counts as present unless it is known to be unreachable.
func (l *memberList) missingQuorum() error {
	voters := l.self.voters()
	found := 0
	for _, id := range voters {
		if !l.get(id).unreachable() {
			found++
		}
	}
	quorum := l.self.quorum()
	if len(voters) > 0 && found < quorum {
		return fmt.Errorf("%d of %d voting nodes found, %d needed", found, len(voters), quorum)
	}
	return nil
}
