package main

import "github.com/semserver/semserver/internal/testutil/redisd"

// redisServer is a running redis-server.
type redisServer struct{ *redisd.Server }

func (b *bench) startRedis(flags ...string) redisServer {
	return redisServer{redisd.Run(b.t, flags...)}
}

func (r redisServer) address() string { return r.Addr }
func (r redisServer) pid() int        { return r.Pid() }
func (r redisServer) flags() []string { return []string{"--redis"} }
