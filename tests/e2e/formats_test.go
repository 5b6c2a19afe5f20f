package e2e

// Each folder in testdata/formats holds one version of the stored data, and every later build must read it. The folder 0.1 has
// version 1. The commits 47ee0651 and cfd2503f wrote those of versions 2 and 3.
//
//	write.txt, write-cluster.txt   the transcripts that produced the state
//	read.txt, read-cluster.txt     the transcripts that check it
//	n1.tar.gz, n2.tar.gz, ...      the data directories of three killed nodes; only n1 has a snapshot
//	backup                         a backup of that cluster
//	redis.txt                      the keys of Redis mode, as a transcript that creates them
//
// If a test here fails, the change would cost users their data: fix the code, and never the stored files. To freeze the
// formats of a new version, copy the transcripts to a new folder, add what is new to them, and run
//
//	make test-e2e ARGS='-run TestFormatsFreeze -freeze 0.2'

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft-wal/metadb"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/transcript"
)

const formatsDir = "testdata/formats"

var freeze = flag.String("freeze", "", "record the stored formats of this build in this folder of "+formatsDir)

// forEachFormat runs a subtest with each folder.
func forEachFormat(t *testing.T, test func(t *testing.T, dir string)) {
	for _, format := range must(os.ReadDir(formatsDir)) {
		t.Run(format.Name(), func(t *testing.T) {
			t.Parallel()
			test(t, filepath.Join(formatsDir, format.Name()))
		})
	}
}

func TestFormatsDataDirectories(t *testing.T) {
	t.Parallel()
	forEachFormat(t, func(t *testing.T, dir string) {
		for source, leader := range map[string]string{"snapshot": "n1", "log": "n2"} {
			t.Run(source, func(t *testing.T) {
				t.Parallel()
				cluster := testserver.Config{Flags: steady}.NewCluster(t, 3)
				for _, n := range cluster.Nodes {
					runTar(t, "--extract", "--file", filepath.Join(dir, n.ID+".tar.gz"), "--directory", n.DataDir, "--no-same-owner")
				}
				cluster.Start()
				cluster.AwaitMembers(3)

				// Let the node answer that has its state from this source.
				if cluster.Leader().ID != leader {
					awaitTransfer(t, cluster.Leader(), leader)
				}
				transcript.Play(t, filepath.Join(dir, "read.txt"), cluster.Leader().Addr)
				transcript.Play(t, filepath.Join(dir, "read-cluster.txt"), cluster.Leader().Addr)
			})
		}
	})
}

// raft-wal 0.4.0 can close a segment without an index, and its later versions neither write nor read such a file. Users
// have them, so TestFormatsDataDirectories must always replay one.
func TestFormatsIncludeSegmentWithoutIndex(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	runTar(t, "--extract", "--file", filepath.Join(formatsDir, "0.1", "n2.tar.gz"), "--directory", dir, "--no-same-owner")

	var list metadb.BoltMetaDB
	first := must(list.Load(filepath.Join(dir, "wal"))).Segments[0]
	noError(t, list.Close())

	if first.SealTime.IsZero() || first.IndexStart != 0 {
		t.Errorf("n2's first segment is %+v, want a closed one without an index", first)
	}
	if len(must(os.ReadDir(filepath.Join(dir, "snapshots")))) > 0 {
		t.Error("n2 has a snapshot, so it does not replay its first segment")
	}
}

func TestFormatsBackup(t *testing.T) {
	t.Parallel()
	forEachFormat(t, func(t *testing.T, dir string) {
		server := testserver.Start(t)

		command(t, server.Addr, `semctl restore "$0" --yes`, must(filepath.Abs(filepath.Join(dir, "backup")))).start().wantExit(0)

		transcript.Play(t, filepath.Join(dir, "read.txt"), server.Addr)
		transcript.Play(t, filepath.Join(dir, "read-cluster.txt"), server.Addr)
	})
}

func TestFormatsRedisKeys(t *testing.T) {
	t.Parallel()
	forEachFormat(t, func(t *testing.T, dir string) {
		redis := redisd.Run(t)
		transcript.Play(t, filepath.Join(dir, "redis.txt"), redis.Addr)

		server := testserver.StartRedisMode(t, redis.URL())

		transcript.Play(t, filepath.Join(dir, "read.txt"), server.Addr)
	})
}

func TestFormatsFreeze(t *testing.T) {
	t.Parallel()
	if *freeze == "" {
		t.Skip("runs only with -freeze")
	}
	dir := filepath.Join(formatsDir, *freeze)
	if _, err := os.Stat(filepath.Join(dir, "backup")); err == nil {
		t.Fatalf("%s is frozen already", dir)
	}

	templates := tempFile(t, "semaphores:\n  - {match: 'template*', capacity: 8}\n")
	freezeRedisMode(t, dir, templates)
	freezeClusterMode(t, dir, templates)
}

// longLeases lets a server grant the leases of write.txt.
var longLeases = []string{"--max-lease", "438000h"}

func freezeClusterMode(t *testing.T, dir, templates string) {
	// A node that starts from these directories first dials the peers that they name, so no test may get these addresses.
	peers := []string{"127.0.0.1:9361", "127.0.0.1:9362", "127.0.0.1:9363"}
	users := tempFile(t, "user default on nopass ~* +@all\nuser acme on >secret ~* %G~acme +@all\n")
	cluster := testserver.Config{Flags: steady}.NewCluster(t, 0)
	for _, peer := range peers {
		cluster.Add("--bootstrap-expect", "3", "--join", strings.Join(peers, ","), "--peer-listen", peer, "--peer-advertise", peer,
			"--acl-file", users, "--plain-peers", "--config", templates)
	}
	n1, n2 := cluster.Nodes[0], cluster.Nodes[1]
	n2.Launch(longLeases...)
	cluster.Start()
	transcript.Play(t, filepath.Join(dir, "write-cluster.txt"), n1.Addr)
	replaceEndOfLog(t, cluster, n2)
	transcript.Play(t, filepath.Join(dir, "write.txt"), n1.Addr, n2.Addr)

	var backup bytes.Buffer
	_, err := admin.Backup(t.Context(), newClient(t, client.Config{Addrs: []string{n1.Addr}}), &backup)
	noError(t, err)
	writeFile(t, filepath.Join(dir, "backup"), backup.String())

	n1.Dial().Want("OK", "SEM.NODE", "SNAPSHOT")
	cluster.Kill()
	for _, n := range cluster.Nodes {
		// A log segment is preallocated. With holes for its zeros, a test need not write them.
		for _, file := range must(filepath.Glob(filepath.Join(n.DataDir, "wal", "*"))) {
			noError(t, exec.Command("fallocate", "--dig-holes", file).Run())
		}
		runTar(t, "--create", "--file", filepath.Join(dir, n.ID+".tar.gz"), "--directory", n.DataDir, "--sparse", ".")
	}
}

// replaceEndOfLog makes n a leader whose last entry reaches no other node. The next leader replaces that entry, which
// closes n's segment.
func replaceEndOfLog(t *testing.T, cluster *testserver.Cluster, n *testserver.Node) {
	t.Helper()
	cluster.AwaitMembers(3)
	if cluster.Leader() != n {
		awaitTransfer(t, cluster.Leader(), n.ID)
	}
	c := n.Dial()
	succeed(c, "SEM.INFO", "tenants") // waits until the new leader serves requests

	others := cluster.Without(n)
	others.Kill()
	c.MustSend("SEM.CREATE", "uncommitted", 1)
	n.AwaitRaft("a role other than leader", func(s testserver.RaftStatus) bool { return s.Role != "leader" })
	n.Kill()

	others.Start()
	n.Start(longLeases...)
}

func freezeRedisMode(t *testing.T, dir, templates string) {
	redis := redisd.Run(t)
	servers := testserver.Nodes{
		testserver.StartRedisMode(t, redis.URL(), "--config", templates),
		testserver.StartRedisMode(t, redis.URL(), longLeases...),
	}
	transcript.Play(t, filepath.Join(dir, "write.txt"), servers.Addrs()...)
	servers.Kill()

	c := resptest.NewClient(t, redis.Addr)
	var keys []string
	for _, key := range succeed(c, "KEYS", "*").([]any) {
		keys = append(keys, key.(string))
	}
	slices.Sort(keys)

	var out strings.Builder
	out.WriteString("# The keys that write.txt has left in Redis. Generated by TestFormatsFreeze; do not edit.\n")
	for _, key := range keys {
		write, values := readRedisKey(c, key)
		fmt.Fprintf(&out, "\nredis> %s %q", write, key)
		for _, value := range values {
			fmt.Fprintf(&out, " %+q", value)
		}
		out.WriteString("\nredis< *\n")

		if ttl := succeed(c, "PTTL", key).(int64); ttl > 0 {
			fmt.Fprintf(&out, "redis> PEXPIRE %q %d\nredis< 1\n", key, ttl)
		}
	}
	writeFile(t, filepath.Join(dir, "redis.txt"), out.String())
}

// readRedisKey returns the command that creates a key, and its arguments after the key.
func readRedisKey(c *resptest.Client, key string) (write string, values []any) {
	switch kind := fmt.Sprint(succeed(c, "TYPE", key)); kind {
	case "string":
		return "SET", []any{succeed(c, "GET", key)}
	case "list":
		return "RPUSH", succeed(c, "LRANGE", key, 0, -1).([]any)
	case "hash":
		return "HSET", succeed(c, "HGETALL", key).([]any)
	case "zset":
		values = succeed(c, "ZRANGE", key, 0, -1, "WITHSCORES").([]any)
		slices.Reverse(values) // ZADD takes each score before its member
		return "ZADD", values
	default:
		c.Fatalf("%s has the type %s", key, kind)
		return "", nil
	}
}

func runTar(t *testing.T, args ...string) {
	t.Helper()
	if output, err := exec.Command("tar", append([]string{"--gzip"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, output)
	}
}
