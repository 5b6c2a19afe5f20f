package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
)

// Trio is a cluster of three nodes on one machine.
type Trio struct {
	Nodes []*Node

	binary string
	args   []nodeArgs
}

// nodeArgs holds the arguments of one node, which are reused on restart.
type nodeArgs struct {
	addr, data string
	flags      []string
}

// Peer holds the addresses on which a node talks to the other nodes. They differ if a proxy stands in between.
type Peer struct {
	Listen    string
	Advertise string
}

// StartTrio starts a cluster with its data in dir and waits until it is ready. Every node gets the flags.
func StartTrio(binary, dir string, flags ...string) (*Trio, error) {
	var peers [3]Peer
	for i := range peers {
		addr, err := FreeAddrOn(trioIP(i))
		if err != nil {
			return nil, err
		}
		peers[i] = Peer{Listen: addr, Advertise: addr}
	}
	return StartTrioWithPeers(binary, dir, peers, flags...)
}

// trioIP gives each node its own IP address, so outgoing connections cannot take its ports while it is down.
func trioIP(i int) string { return fmt.Sprintf("127.0.6.%d", i+1) }

// StartTrioWithPeers is like StartTrio, with the given peer addresses.
func StartTrioWithPeers(binary, dir string, peers [3]Peer, flags ...string) (*Trio, error) {
	t := &Trio{binary: binary, Nodes: make([]*Node, len(peers))}
	var join []string
	for i, peer := range peers {
		addr, err := FreeAddrOn(trioIP(i))
		if err != nil {
			return nil, err
		}
		join = append(join, peer.Advertise)
		t.args = append(t.args, nodeArgs{addr: addr, data: filepath.Join(dir, fmt.Sprint("n", i))})
	}
	for i, peer := range peers {
		t.args[i].flags = append([]string{
			"--node-id", fmt.Sprint("n", i), "--peer-listen", peer.Listen, "--peer-advertise", peer.Advertise,
			"--bootstrap-expect", "3", "--join", strings.Join(join, ","),
		}, flags...)
		if err := t.Launch(i); err != nil {
			t.Kill()
			return nil, err
		}
	}
	for _, n := range t.Nodes {
		if err := n.Ready(); err != nil {
			t.Kill()
			return nil, err
		}
	}
	return t, nil
}

// Launch starts or restarts node i without waiting for it.
func (t *Trio) Launch(i int) (err error) {
	l := t.args[i]
	t.Nodes[i], err = Launch(t.binary, l.addr, l.data, l.flags...)
	return err
}

// Addrs returns the client addresses.
func (t *Trio) Addrs() []string {
	var all []string
	for _, l := range t.args {
		all = append(all, l.addr)
	}
	return all
}

// Kill kills all nodes.
func (t *Trio) Kill() {
	for _, n := range t.Nodes {
		if n != nil {
			n.Kill()
		}
	}
}

// Complete restarts the stopped nodes and waits until all are ready.
func (t *Trio) Complete() error {
	var errs []error
	for i, n := range t.Nodes {
		select {
		case <-n.Exited():
			errs = append(errs, t.Launch(i))
		default:
		}
	}
	for _, n := range t.Nodes {
		errs = append(errs, n.Ready())
	}
	return errors.Join(errs...)
}
