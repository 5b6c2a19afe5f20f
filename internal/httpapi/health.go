package httpapi

import (
	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/wire"
)

type nodeList struct {
	Quorum bool        `json:"quorum"`
	Nodes  []wire.Node `json:"nodes"`
}

func (s *Server) listNodes(r *request) response {
	if err := r.runner.Authorize("SEM.NODE", "LIST"); err != nil {
		return errorResponse(err)
	}
	nodes, err := s.attached.Load().cluster.ListNodes()
	if err != nil {
		return errorResponse(err)
	}
	return okResponse(nodeList{Quorum: wire.HasQuorum(nodes), Nodes: nodes})
}

// health is what every user may know about the cluster. It lists no nodes, and Reason is the public text of /readyz.
type health struct {
	Ready  bool   `json:"ready"`
	Reason string `json:"reason,omitempty"`
	Trouble
	*clusterHealth // nil in Redis mode
}

// Trouble is what can keep a server from granting permits although it is ready, or has done so.
type Trouble struct {
	OutOfMemory bool       `json:"out_of_memory,omitempty"`
	Restoring   bool       `json:"restoring,omitempty"` // Redis may have lost data, which the servers are putting back
	LastLoss    *wire.Loss `json:"last_loss,omitempty"`
}

type clusterHealth struct {
	Quorum          bool `json:"quorum"`
	Voters          int  `json:"voters"`
	ReachableVoters int  `json:"reachable_voters"`
}

func (s *Server) getHealth(r *request) response {
	result := health{Ready: true}
	if err := s.checkReady(); err != nil {
		result = health{Reason: err.Error()}
	}
	if s.cfg.Trouble != nil {
		result.Trouble = s.cfg.Trouble()
	}
	if result.LastLoss != nil && !r.runner.User().CanAccessAllKeys(acl.Read) {
		result.LastLoss = &wire.Loss{TimeMS: result.LastLoss.TimeMS} // the counts are about other users' semaphores too
	}

	nodes, err := s.attached.Load().cluster.ListNodes()
	if err != nil { // Redis mode has no nodes
		return okResponse(result)
	}
	result.clusterHealth = &clusterHealth{Quorum: wire.HasQuorum(nodes)}
	for _, node := range nodes {
		if !node.Voter {
			continue
		}
		result.Voters++
		if node.Reachable {
			result.ReachableVoters++
		}
	}
	return okResponse(result)
}
