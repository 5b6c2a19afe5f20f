// Package testserver runs real semserver processes for tests. Every suite in tests/ starts its servers here.
//
//	node := testserver.Start(t, "--max-waiters", "1")         // a single node
//	cluster := testserver.StartCluster(t, 3)                  // a Raft cluster
//	node := testserver.StartRedisMode(t, redisd.Run(t).URL()) // a server in Redis mode
//
// Each of these returns when the servers are ready. [Config] has the less common options, such as a network that can be
// partitioned.
//
// A [Node] outlives its processes. It keeps its addresses and its data directory when it is killed and started again:
//
//	leader := cluster.Leader()
//	leader.Kill()
//	cluster.Leader().Dial().Want("OK", "SEM.CREATE", "pool", 2)
//	leader.Start()
//
// # When the test ends
//
// The servers are stopped, and the test fails if
//
//   - any process has logged a panic or a data race, including one that was killed long before,
//   - a node has exited with an error that the test did not expect with [Node.AwaitFailure], or
//   - a single node does not shut down gracefully.
//
// A test that has failed prints the end of each node's log.
//
// # The binary
//
// The server is built on first use, with the race detector if the test has it. All packages share the binary in
// .cache/tests, so it is linked once however many of them run.
//
// # Errors and concurrency
//
// Methods fail the test instead of returning errors, so call them from the test's goroutine. The exceptions say so. A
// program that is not a test gets a testing.TB from [Run].
package testserver
