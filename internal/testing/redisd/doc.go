// Package redisd runs redis-server for tests: a single server, a master with two replicas and three
// Sentinels, or a Redis Cluster of six nodes. They are real processes, so a test can kill, pause and
// restart them.
//
//	redis := redisd.Run(t, "--maxmemory", "10mb") // one server, until the test ends
//	redis.Kill()                                  // SIGKILL
//	redis.Restart(); redis.RestartEmpty()         // with or without its data
//	redis.Pause(); redis.Resume()                 // SIGSTOP, SIGCONT
//	sentinels := redisd.RunSentinels(t)
//	cluster := redisd.RunCluster(t)
//
// Each test process derives its own loopback address from its process ID and assigns ports on it in
// sequence. Packages can therefore be tested in parallel, and a restarted server gets its old port back.
// On Linux, servers exit with the test process even if it is killed.
//
// A server persists nothing unless it is started with [Durable].
package redisd
