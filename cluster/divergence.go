package cluster

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/semserver/semserver/cluster/internal/membership"
	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/internal/loglimit"
	"github.com/semserver/semserver/internal/wakeup"
)

const (
	divergencePoll = 250 * time.Millisecond
	// splitDelay is how long checksums must differ without a majority before that is reported. Until then the
	// deciding ones may still be on their way.
	splitDelay = 5 * time.Second
)

var errSplit = errors.New("the states of the nodes have diverged and none has a majority; start any missing nodes, or stop all nodes but one and recover from it with --recover-single")

// watchDivergence detects nodes that compute different states from the same log, until ctx is canceled. The
// cause can be a bug, bad memory, or a rule in package fsm that changed without a new version.
//
// The idea is etcd's periodic corruption check. The leader marks an entry, collects each member's checksum of
// the state after it, and distributes them with the member list. A node that differs from the majority stops.
// Without a majority no state is known to be right, so all nodes keep running and fail their readiness check.
//
// A node that has installed a snapshot has the state of the leader that sent it, right or wrong. So its checksum does not
// count toward a majority until it has once matched one. Otherwise a diverged leader would get a second vote.
func (n *Node) watchDivergence(ctx context.Context) {
	log := loglimit.New(n.cfg.Logger, minChecksumInterval)

	var splitFor time.Duration // how long the checksums have differed without a majority
	for wakeup.Sleep(ctx, divergencePoll, nil) {
		own := n.checksum()
		voters := n.membership.Checksums()
		winner, differ := majorityAt(own.Index, voters)

		switch {
		case winner != "" && voters[winner].Sum == own.Sum:
			splitFor = 0
			n.divergenceErr.Store(nil)
			if err := n.confirmCopy(own); err != nil {
				log.Warn("cannot record that the state was confirmed; retrying", "error", err)
			}
		case winner != "":
			n.cfg.Logger.Error("state checksum differs from the majority's", "index", own.Index, "checksums", voters)
			n.stopDiverged(winner)
			return
		case differ:
			splitFor += divergencePoll
			if splitFor >= splitDelay {
				n.divergenceErr.Store(&errSplit)
				log.Log(slog.LevelError, errSplit.Error(), "", "index", own.Index, "checksums", voters)
			}
		}
	}
}

// checksum returns this node's latest checksum, as it reports it to the others.
func (n *Node) checksum() membership.Checksum {
	c := n.checksummer.latest()
	c.Copied = n.store.Identity.Get().CopiedAt != 0
	return c
}

// confirmCopy lets this node's checksums count again, because the given one has matched the majority's.
func (n *Node) confirmCopy(confirmed membership.Checksum) error {
	if !confirmed.Copied {
		return nil
	}
	return n.store.Identity.Set(func(id *storage.Identity) {
		// An older checksum is of the state that the snapshot has replaced.
		if confirmed.Index >= id.CopiedAt {
			id.CopiedAt = 0
		}
	})
}

// majorityAt compares the voters' checksums of one log index. winner is a voter whose checksum has a majority
// of all voters, not counting copies, or empty. differ reports whether any two of the checksums differ.
func majorityAt(index uint64, voters map[string]membership.Checksum) (winner string, differ bool) {
	if index == 0 {
		return "", false // there is no checksum yet
	}

	all := make(map[uint64]int)         // voters by sum
	independent := make(map[uint64]int) // the same without copies
	for id, c := range voters {
		if c.Index != index {
			continue
		}
		all[c.Sum]++
		if !c.Copied {
			independent[c.Sum]++
		}

		// Copies count if they outvote nobody. A cluster that has grown from one node consists of nothing else.
		unanimous := all[c.Sum] == len(voters)
		if unanimous || independent[c.Sum] > len(voters)/2 {
			winner = id
		}
	}
	return winner, len(all) > 1
}

// stopDiverged stops the node permanently. A leader first hands over to successor.
func (n *Node) stopDiverged(successor string) {
	n.Halt()
	n.leave()
	err := n.store.Identity.Set(func(id *storage.Identity) { id.Diverged = true })
	n.handOverTo(successor)
	n.cfg.Stopped(errors.Join(storage.ErrDiverged, err))
}
