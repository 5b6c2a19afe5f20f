// Package faults injects faults into clusters of real processes under load, and verifies the recorded history,
// in the style of Jepsen. Its internal packages are:
//
//	load     runs the clients
//	history  records requests, replies and faults
//	check    verifies invariants and linearizability
//
// Package testserver kills and pauses the nodes and breaks their disks. Package netfault partitions and slows the network
// between them, and package diskfault makes their disks hang. Clock jumps cannot be injected, because Go bypasses libc.
// The simulation in package cluster covers them.
//
// A round runs one cluster under a random fault schedule. The seed determines the schedule and the clients'
// choices, but not the timing of processes, so reproducing a failure may take several runs. Pass -artifacts
// to keep the history of a failed round. Scenarios that random faults rarely produce have dedicated tests.
//
// Each round also checks that a RATE holds across the faults (rate_test.go). And it resizes a semaphore through the Go
// client, and checks that the last acknowledged change is in force although copies of older ones arrive late.
//
// By default, rounds are short and use a fixed seed. These environment variables change that:
//
//	SEMSERVER_CHAOS_TIME   duration of TestSoak, such as 10m; also makes its default seed random
//	SEMSERVER_CHAOS_NODES  cluster size of TestSoak: 1, 3 or 5
//	SEMSERVER_CHAOS_SEED   seed of the first round
//	SEMSERVER_CHAOS_RACE   if set, -race also applies to the servers
//
// To add a fault, define it in faults_test.go and list it in random_test.go.
package faults
