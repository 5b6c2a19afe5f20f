// Package redismode has what the tests of Redis mode need besides a server and a Redis: a [Load] that checks the
// capacity, and a [RawClient] that uses the public keys in Redis. All of it works on one semaphore, named "k".
//
//	r := redisd.Run(t, redisd.Durable()...)
//	servers := redismode.StartServers(t, 2, r.URL())
//	load := redismode.StartLoad(t, servers, redismode.LoadConfig{Capacity: 3, Clients: 12, Retry: true})
//	r.Restart()
//	load.AwaitGrants(100)
//	load.Stop()
//	redismode.AwaitPermits(t, r, 3, 0) // all are free again
package redismode
