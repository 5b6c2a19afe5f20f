package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	etcdModule = "bench/etcd"
	etcdServer = cacheDir + "/etcd"
	etcdLocks  = cacheDir + "/etcd-locks"
)

// buildEtcd builds the load generator and the server. Distributions package only old versions of the server.
func (b *bench) buildEtcd(ctx context.Context) error {
	const serverPackage = "go.etcd.io/etcd/server/v3"

	b.progress("building etcd")
	for path, pkg := range map[string]string{etcdServer: serverPackage, etcdLocks: "."} {
		program, err := filepath.Abs(path)
		if err != nil {
			return err
		}
		if _, err := runProgram(ctx, "go", "-C", etcdModule, "build", "-buildvcs=false", "-o", program, pkg); err != nil {
			return err
		}
	}

	version, err := runProgram(ctx, "go", "-C", etcdModule, "list", "-m", "-f", "{{.Version}}", serverPackage)
	b.result.Versions["etcd"] = strings.Trim(string(version), "v\n")
	return err
}

// rivalCluster is a running etcd or ZooKeeper.
type rivalCluster struct {
	addrs []string // for clients
	pids  []int
}

// startEtcd starts a cluster with default settings, which fsync every write. It requires buildEtcd.
func (b *bench) startEtcd(size int) rivalCluster {
	var c rivalCluster
	var peers, members []string
	for i := range size {
		c.addrs = append(c.addrs, testserver.FreeAddr(b.t))
		peers = append(peers, "http://"+testserver.FreeAddr(b.t))
		members = append(members, fmt.Sprintf("e%d=%s", i, peers[i]))
	}

	var nodes []*process.Process
	for i := range size {
		cmd := exec.Command(etcdServer, "--name", fmt.Sprint("e", i), "--data-dir", b.t.TempDir(),
			"--listen-client-urls", "http://"+c.addrs[i], "--advertise-client-urls", "http://"+c.addrs[i],
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--initial-cluster", strings.Join(members, ","))
		node, err := process.Start(cmd, func(line string) bool { return strings.Contains(line, "serving client traffic") })
		if err != nil {
			b.t.Fatalf("start etcd: %v", err)
		}
		b.t.Cleanup(node.Kill)
		nodes = append(nodes, node)
		c.pids = append(c.pids, node.Pid())
	}
	for _, node := range nodes {
		if err := node.AwaitReady(); err != nil {
			b.t.Fatalf("start etcd: %v\n%s", err, node.Log())
		}
	}
	return c
}

// etcdLoad returns the lock and unlock pairs per second. Each worker has its own lock, and connects to the leader.
func (b *bench) etcdLoad(ctx context.Context, c rivalCluster, workers, connections int, duration time.Duration) (float64, error) {
	out, err := runProgram(ctx, etcdLocks, "-endpoints", strings.Join(c.addrs, ","), "-workers", strconv.Itoa(workers),
		"-connections", strconv.Itoa(connections), "-warmup", b.leadIn().String(), "-for", duration.String())
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
}
