package main

import (
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
	"github.com/semserver/semserver/tests/internal/node"
)

// redisServer is a running redis-server.
type redisServer struct {
	addr    string
	command *exec.Cmd
	conn    *resptest.Conn
}

// startRedis starts a redis-server with a new data directory and the given extra flags.
func (b *bench) startRedis(flags ...string) (*redisServer, error) {
	addr, err := node.FreeAddr()
	if err != nil {
		return nil, err
	}
	port, err := resptest.Port(addr)
	if err != nil {
		return nil, err
	}
	data, err := os.MkdirTemp(b.dir, "redis-")
	if err != nil {
		return nil, fmt.Errorf("create data directory: %w", err)
	}
	args := []string{"--port", fmt.Sprint(port), "--bind", "127.0.0.1", "--dir", data, "--save", "", "--logfile", "redis.log"}
	r := &redisServer{addr: addr, command: exec.Command("redis-server", append(args, flags...)...)}
	if err := r.command.Start(); err != nil {
		return nil, fmt.Errorf("start redis-server: %w", err)
	}
	if err := r.connect(); err != nil {
		r.stop()
		return nil, err
	}
	return r, nil
}

func (r *redisServer) connect() error {
	var err error
	for range 200 {
		if r.conn, err = resptest.Dial(r.addr); err == nil {
			break
		}
		<-time.After(20 * time.Millisecond)
	}
	if err != nil {
		return fmt.Errorf("start redis-server: %w", err)
	}
	return nil
}

func (r *redisServer) stop() {
	if r.conn != nil {
		_ = r.conn.Close()
	}
	// The data is disposable, and Wait only reports the kill.
	_ = r.command.Process.Kill()
	_ = r.command.Wait()
}

func (r *redisServer) address() string { return r.addr }

func (r *redisServer) pid() int { return r.command.Process.Pid }

func (r *redisServer) flags() []string { return []string{"--redis"} }
