package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/semserver/semserver/cluster/internal/transport"
)

// op names an RPC. The caller's cluster ID, node ID and address come from the connection's handshake.
type op string

const (
	// Served by every node.
	opInfo    op = "info"    // returns Info
	opReserve op = "reserve" // reserves the empty node with ID Target for the caller's cluster

	// Served by the leader of the caller's cluster.
	opMembers  op = "members"  // returns Members
	opJoin     op = "join"     // makes the caller a member at its current address
	opAdd      op = "add"      // adds the empty node at address Target; returns ID
	opRemove   op = "remove"   // removes the member Target; returns ID if there was one
	opTransfer op = "transfer" // transfers leadership to the member Target, or to any voter
)

type request struct {
	Op     op     `json:"op"`
	Target string `json:"target,omitempty"` // its meaning depends on Op
	Expect int    `json:"expect,omitempty"` // for opReserve during bootstrap: the caller's BootstrapExpect
	// Voters is set for opReserve during bootstrap. It lists the nodes that will form the cluster.
	Voters []metadata `json:"voters,omitempty"`
	// Process is set for opInfo. It is the caller's nodeInfo.Process.
	Process string `json:"process,omitempty"`
	// Timeout is how long the caller will wait. The server starts no change after that.
	Timeout time.Duration `json:"timeout"`
}

type response struct {
	Code    code           `json:"code,omitempty"` // set if the request has failed
	ID      string         `json:"id,omitempty"`
	Info    nodeInfo       `json:"info,omitzero"`
	Members []memberReport `json:"members,omitempty"`
}

// memberReport is an entry of the leader's member list. Age is the time since the leader last heard from the member.
// A timestamp would not do, because the nodes' clocks differ.
type memberReport struct {
	Info   nodeInfo      `json:"info"`
	Age    time.Duration `json:"age"`
	Missed bool          `json:"missed,omitempty"` // see record.missed
}

// client calls other nodes. It is safe for concurrent use.
type client struct {
	self *localNode
	// keepsConnections makes the client reuse connections. It is only for memberList.refresh, whose requests are
	// frequent and read-only. Discovery and the checks before a membership change must dial again, to learn which node
	// is at an address now.
	keepsConnections bool
}

// send sends req on a kept connection or on a new one.
func (c client) send(ctx context.Context, address string, req request, resp *response) (transport.Peer, error) {
	if c.keepsConnections {
		return c.self.Network.Poll(ctx, address, req, resp)
	}
	return c.self.Network.Call(ctx, address, req, resp)
}

// call sends req and waits up to timeout for the response. It returns a transport.NotSentError if the request
// was not delivered, and errUncertain if the response was lost. Any other error comes from the server.
func (c client) call(ctx context.Context, address string, req request, timeout time.Duration) (response, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	req.Timeout = time.Until(deadline) * 9 / 10 // leave time for the response

	var resp response
	_, err := c.send(ctx, address, req, &resp)
	if notSent(err) {
		return response{}, err
	}
	if rejected, ok := errors.AsType[*transport.RejectedError](err); ok {
		return response{}, errors.New(rejected.Reason)
	}
	if err != nil {
		return response{}, fmt.Errorf("%w: %w", errUncertain, err)
	}
	if resp.Code != "" {
		return response{}, resp.Code
	}
	return resp, nil
}

// notSent reports whether a call has failed before the peer got the request.
func notSent(err error) bool {
	_, ok := errors.AsType[transport.NotSentError](err)
	return ok
}

// callLeader is like call, but returns errNoLeader if address is empty or cannot be reached.
func (c client) callLeader(ctx context.Context, address string, req request, timeout time.Duration) (response, error) {
	if address == "" {
		return response{}, errNoLeader
	}
	resp, err := c.call(ctx, address, req, timeout)
	if notSent(err) {
		return response{}, fmt.Errorf("%w: %w", errNoLeader, err)
	}
	return resp, err
}

// reserve reserves an empty node for this node's cluster. Calling the advertised address also proves
// that the address works.
func (c client) reserve(ctx context.Context, node nodeInfo, voters []metadata) error {
	req := request{Op: opReserve, Target: node.ID, Expect: len(voters), Voters: voters}
	if _, err := c.call(ctx, node.Address, req, probeTimeout); err != nil {
		return fmt.Errorf("reserve the node at %s: %w", node.Address, err)
	}
	return nil
}

// join asks the leader to list this node at its current address. It stops the node if the leader
// answers that it was removed or is a duplicate.
func (c client) join(ctx context.Context, leader string, timeout time.Duration) error {
	_, err := c.callLeader(ctx, leader, request{Op: opJoin}, timeout)
	if errors.Is(err, errRemoved) || errors.Is(err, errDuplicate) {
		c.self.stop(err)
		return nil
	}
	return err
}
