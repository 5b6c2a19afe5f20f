package testserver

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// infoTimeout is short, so that a frozen node does not stall a caller that polls all nodes.
const infoTimeout = time.Second

// RaftStatus is a node's reply to INFO raft.
type RaftStatus struct {
	Role      string // such as leader or follower
	Term      int64
	Leader    string // the leader's ID, or empty if the node knows no leader
	Last      int64  // the index of the last entry in the node's log
	Applied   int64  // the index of the last applied entry; Raft may raise it only after a client has its reply
	ClusterID string
}

// Raft returns the node's own view of Raft. Any goroutine may call it.
func (n *Node) Raft() (RaftStatus, error) {
	reply, err := n.query(infoTimeout, "INFO", "raft")
	if err != nil {
		return RaftStatus{}, err
	}

	fields := resptest.InfoFields(reply)
	status := RaftStatus{Role: fields["raft_role"], Leader: fields["raft_leader_id"], ClusterID: fields["raft_cluster_id"]}
	status.Term, err = strconv.ParseInt(fields["raft_term"], 10, 64)
	if err != nil {
		return RaftStatus{}, fmt.Errorf("node %v: raft_term: %w", n, err)
	}
	status.Last, err = strconv.ParseInt(fields["raft_last_index"], 10, 64)
	if err != nil {
		return RaftStatus{}, fmt.Errorf("node %v: raft_last_index: %w", n, err)
	}
	status.Applied, err = strconv.ParseInt(fields["raft_applied_index"], 10, 64)
	if err != nil {
		return RaftStatus{}, fmt.Errorf("node %v: raft_applied_index: %w", n, err)
	}
	return status, nil
}

// AwaitRaft waits until the node's view of Raft meets a condition, and returns it.
func (n *Node) AwaitRaft(description string, condition func(RaftStatus) bool) RaftStatus {
	n.t.Helper()
	var status RaftStatus
	testutil.Await(n.t, func() error {
		var err error
		status, err = n.Raft()
		if err != nil {
			return err
		}
		if !condition(status) {
			return fmt.Errorf("node %v has %+v, want %s", n, status, description)
		}
		return nil
	})
	return status
}

// MustRaft is like Raft, but repeats a query that fails.
func (n *Node) MustRaft() RaftStatus {
	n.t.Helper()
	return n.AwaitRaft("a reply", func(RaftStatus) bool { return true })
}

// AwaitCatchUp waits until the node has applied every entry that another node has in its log by now.
func (n *Node) AwaitCatchUp(other *Node) {
	n.t.Helper()
	want := other.MustRaft().Last
	n.AwaitRaft(fmt.Sprintf("entry %d applied", want), func(s RaftStatus) bool { return s.Applied >= want })
}

// Readyz returns nil if the node passes /readyz, and otherwise the reason. Any goroutine may call it.
func (n *Node) Readyz() error {
	_, err := n.Get("/readyz")
	return err
}

// Get returns the body of a path on the HTTP port. Any status but 200 is an error. Any goroutine may call it.
func (n *Node) Get(path string) (string, error) {
	client := http.Client{Timeout: resptest.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + n.HTTP + path)
	if err != nil {
		return "", fmt.Errorf("node %v: %w", n, err)
	}
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return "", fmt.Errorf("node %v: %s: %w", n, path, err)
	}
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("node %v: %s: %s", n, path, body)
	}
	return string(body), nil
}

// Member is a row of SEM.NODE LIST.
type Member struct {
	ID    string // the identity in Raft, which changes when the data directory is wiped
	Label string // the value of --node-id
	Role  string
	Voter bool
	Self  bool // the row describes the node that was asked
}

// Members returns the members of the cluster, as this node knows them. Any goroutine may call it.
func (n *Node) Members() ([]Member, error) {
	reply, err := n.Query("SEM.NODE", "LIST")
	if err != nil {
		return nil, err
	}
	rows, ok := reply.([]any)
	if !ok {
		return nil, fmt.Errorf("node %v: SEM.NODE LIST: got %v, want rows", n, reply)
	}

	var members []Member
	for _, row := range rows {
		fields := resptest.Fields(row)
		members = append(members, Member{
			ID:    fields["id"],
			Label: fields["label"],
			Role:  fields["role"],
			Voter: fields["voter"] == "1",
			Self:  fields["self"] == "1",
		})
	}
	return members, nil
}

// Query runs a command on a new connection. It returns an error reply as an error. Any goroutine may call it.
func (n *Node) Query(args ...any) (any, error) { return n.query(resptest.Timeout, args...) }

func (n *Node) query(timeout time.Duration, args ...any) (any, error) {
	conn, err := resptest.Dial(n.Addr)
	if err != nil {
		return nil, fmt.Errorf("node %v: %w", n, err)
	}
	defer conn.Close()

	if err := conn.Send(args...); err != nil {
		return nil, fmt.Errorf("node %v: %v: %w", n, args, err)
	}
	reply, err := conn.Receive(timeout)
	if err != nil {
		return nil, fmt.Errorf("node %v: %v: %w", n, args, err)
	}
	if rejection, ok := reply.(resptest.Error); ok {
		return nil, fmt.Errorf("node %v: %v: %w", n, args, rejection)
	}
	return reply, nil
}
