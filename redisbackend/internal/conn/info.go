package conn

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
)

const (
	minMajorVersion = 7 // introduced functions

	// maxReplicaLag is how many seconds a replica may be silent and still count as following. It reports every second.
	maxReplicaLag = 2
)

var errReplica = unavailable("the server is a replica")

// serverInfo is a reply to INFO.
type serverInfo string

func (i serverInfo) get(field string) string {
	_, rest, _ := strings.Cut(string(i), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// followingReplicas returns the number of replicas that have recently acknowledged the master's writes.
func (i serverInfo) followingReplicas() int {
	connected, _ := strconv.Atoi(i.get("connected_slaves"))
	following := 0
	for n := range connected {
		replica := i.get("slave" + strconv.Itoa(n)) // ip=10.0.0.2,port=6379,state=online,offset=1234,lag=0
		_, lagText, _ := strings.Cut(replica, ",lag=")
		lagText, _, _ = strings.Cut(lagText, ",")
		lag, _ := strconv.Atoi(lagText)
		if strings.Contains(replica, "state=online") && lag <= maxReplicaLag {
			following++
		}
	}
	return following
}

// validate reports why the server cannot be used as a master.
func (i serverInfo) validate(mode Mode) error {
	version := i.get("redis_version")
	major, _ := strconv.Atoi(strings.Split(version, ".")[0])
	switch {
	case i.get("redis_mode") == "sentinel", i.get("server_mode") == "sentinel": // the latter on Valkey
		return &RejectedError{Reply: "the server is a Sentinel; use redis-sentinel://"}
	case major < minMajorVersion:
		return noFunctions(fmt.Sprintf("Redis version %q is too old", version))
	case i.get("cluster_enabled") == "1" && mode != Cluster:
		return &RejectedError{Reply: "the server is a Redis Cluster node; use redis-cluster://"}
	case i.get("loading") == "1":
		return unavailable("the server is loading its data")
	case i.get("role") != "master":
		return errReplica
	}
	return nil
}

// warnAboutSettings logs, once each, the settings with which Redis can let a semaphore exceed its capacity. It reads
// them from INFO, because managed services forbid CONFIG.
func (c *Client) warnAboutSettings(info serverInfo) {
	// The volatile policies evict only keys with an expiry, and no key of a live semaphore has one.
	policy := info.get("maxmemory_policy")
	if strings.HasPrefix(policy, "allkeys-") && info.get("maxmemory") != "0" {
		c.logOnce(slog.LevelWarn, "a full Redis may evict keys of semaphores, and their permits can then be granted twice; set maxmemory-policy noeviction",
			"maxmemory_policy", policy)
	}

	// The advice names CONFIG SET, because a Redis that gets the setting only at a restart starts empty.
	if info.get("aof_enabled") == "0" {
		c.logOnce(slog.LevelInfo, "Redis has no append-only file, so semaphores survive its crash only while a server keeps running; "+
			"to survive a crash of both, set appendonly yes and appendfsync always, first with CONFIG SET, and then in Redis's configuration")
	}

	isReplicated := c.opts.Target.Mode == Sentinel || info.get("slave0") != ""
	requiresReplicas := info.get("min_slaves_good_slaves") != "" // INFO has this field only while the setting is on
	if isReplicated && !requiresReplicas {
		c.logOnce(slog.LevelWarn, "a Redis master that is cut off from its replicas would keep accepting writes; with two or more replicas, set min-replicas-to-write")
	}
}
