package netfault

import (
	"slices"
	"time"
)

// Link is one direction between two nodes. Nodes are numbered from 1.
type Link struct{ From, To int }

// Rule describes the faults on a link. The zero Rule is a healthy link.
type Rule struct {
	// Cut resets new and existing connections that From dials to To, like a firewall.
	Cut bool
	// Hold silently buffers data and EOF until the rule changes, like an unplugged cable. New connections are
	// still accepted.
	Hold bool
	// Delay is a fixed latency. Jitter is the maximum random latency added to it.
	Delay, Jitter time.Duration
	// Rate is the bandwidth in bytes per second, or 0 for no limit.
	Rate int
}

// Between returns the links between two groups of nodes, in both directions.
func Between(a, b []int) []Link {
	var all []Link
	for _, i := range a {
		for _, j := range b {
			all = append(all, Link{i, j}, Link{j, i})
		}
	}
	return all
}

// Partition returns the links between group and the rest of n nodes, in both directions.
func Partition(n int, group ...int) []Link {
	return Between(group, complement(n, group))
}

// OutOf returns the links from node i to the other nodes.
func OutOf(n, i int) []Link {
	var all []Link
	for _, j := range complement(n, []int{i}) {
		all = append(all, Link{i, j})
	}
	return all
}

// Into returns the links to node i from the other nodes.
func Into(n, i int) []Link {
	var all []Link
	for _, j := range complement(n, []int{i}) {
		all = append(all, Link{j, i})
	}
	return all
}

// All returns all links between n nodes.
func All(n int) []Link {
	var all []Link
	for i := 1; i <= n; i++ {
		all = append(all, OutOf(n, i)...)
	}
	return all
}

func complement(n int, group []int) []int {
	var others []int
	for i := 1; i <= n; i++ {
		if !slices.Contains(group, i) {
			others = append(others, i)
		}
	}
	return others
}
