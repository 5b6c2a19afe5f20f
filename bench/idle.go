package main

import (
	"context"
	"crypto/rand"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	loadIdle = "idle"
	unitCore = "% of a core"
)

// idle measures the processor time of clusters that have no clients.
func idle(ctx context.Context, b *bench) error {
	if err := b.buildEtcd(ctx); err != nil {
		return err
	}
	if err := b.buildJava(ctx); err != nil {
		return err
	}
	secret, err := b.clusterSecretFlags()
	if err != nil {
		return err
	}
	clusters := map[string][]int{
		threeNodes:          pids(b.startCluster(3, secret...).Nodes),
		etcdThreeNodes:      b.startEtcd(3).pids,
		zooKeeperThreeNodes: b.startZooKeeper(ctx, 3).pids,
	}

	// An idle JVM has little to compile, but its start takes some seconds to die down.
	return b.recordIdle(ctx, clusters, b.warmup/6)
}

// clusterSecretFlags returns the flags that make the nodes use TLS among themselves, as those of a real cluster do.
func (b *bench) clusterSecretFlags() ([]string, error) {
	file := filepath.Join(b.t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(rand.Text()+rand.Text()), 0o600); err != nil {
		return nil, err
	}
	return []string{"--cluster-secret-file", file}, nil
}

// recordIdle waits for the clusters to settle, and then measures all of them over the same periods.
func (b *bench) recordIdle(ctx context.Context, clusters map[string][]int, settle time.Duration) error {
	period := 2 * b.duration
	b.progress("watching idle nodes for %v", settle+time.Duration(b.rounds)*period)
	if err := sleep(ctx, settle); err != nil {
		return err
	}

	for range b.rounds {
		before, err := cpuTimes(clusters)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := sleep(ctx, period); err != nil {
			return err
		}
		after, err := cpuTimes(clusters)
		if err != nil {
			return err
		}

		elapsed := time.Since(began)
		for _, system := range slices.Sorted(maps.Keys(clusters)) {
			b.record(loadIdle, system, unitCore, 100*float64(after[system]-before[system])/float64(elapsed))
		}
	}
	return nil
}

// cpuTimes returns the CPU time of each cluster, summed over its processes.
func cpuTimes(clusters map[string][]int) (map[string]time.Duration, error) {
	times := map[string]time.Duration{}
	for system, processes := range clusters {
		for _, pid := range processes {
			used, err := cpuTime(pid)
			if err != nil {
				return nil, err
			}
			times[system] += used
		}
	}
	return times, nil
}

func pids(nodes testserver.Nodes) []int {
	var all []int
	for _, n := range nodes {
		all = append(all, n.Pid())
	}
	return all
}
