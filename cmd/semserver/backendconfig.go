package main

import (
	"fmt"
	"os"

	"github.com/semserver/semserver/internal/secretfile"
	"github.com/semserver/semserver/redisbackend"
)

const defaultPeerListen = "127.0.0.1:7361"

func (c *config) completeBackend() error {
	c.server.Limits.MaxMemory = defaultMaxMemory(memoryLimit())
	if c.maxMemory != nil {
		c.server.Limits.MaxMemory = *c.maxMemory
	}

	if c.redisMode() {
		return c.completeRedis()
	}
	return c.completeCluster()
}

func (c *config) completeCluster() error {
	if err := c.checkCreatedPath("data-dir", c.cluster.DataDir); err != nil {
		return err
	}

	node := &c.cluster
	node.Limits = c.server.Limits
	node.Logger = c.log

	// Only a label that the operator chose must be unique. The default is the host name, which several nodes on one
	// host share.
	node.UniqueLabel = node.Label != ""
	if node.Label == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("cannot read the host name; set --node-id: %w", err)
		}
		node.Label = host
	}

	// A single node opens no peer port.
	hasPeers := len(node.Join) > 0 || node.BootstrapExpect > 0
	if hasPeers && node.PeerListen == "" {
		node.PeerListen = defaultPeerListen
	}

	if c.secretFile != "" {
		secret, err := secretfile.Read(c.secretFile)
		if err != nil {
			return fmt.Errorf("--cluster-secret-file: %w", err)
		}
		node.PeerSecurity.Secret = []byte(secret)
	}

	return node.Validate()
}

func (c *config) completeRedis() error {
	target, err := redisbackend.ParseURL(c.redisURL)
	if err != nil {
		return fmt.Errorf("--redis: %w", err)
	}

	c.redis.Redis.Target = target
	if c.defaultLease == nil && target.CanFailOver() {
		c.server.Limits.DefaultLease = min(redisbackend.FailoverLease, c.server.MaxLease)
	}
	c.redis.Limits = c.server.Limits
	c.redis.Hold = c.cluster.Hold // --hold applies to both modes
	c.redis.Logger = c.log
	return c.redis.Validate()
}
