package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/testing/process"
	"github.com/semserver/semserver/internal/testing/testserver"
)

const (
	javaDir       = cacheDir + "/java"
	javaClassPath = javaDir + "/classes:" + javaDir + "/jars/*"
)

// buildJava builds the load generator with our library, and downloads the rivals.
func (b *bench) buildJava(ctx context.Context) error {
	if !b.javaIsBuilt {
		b.progress("building the Java load generator")

		// Maven would leave the jars of previous versions on the class path.
		if err := os.RemoveAll(javaDir + "/jars"); err != nil {
			return err
		}
		if _, err := runProgram(ctx, "mvn", "--batch-mode", "--quiet", "--file", "bench/java", "compile"); err != nil {
			return err
		}
		b.javaIsBuilt = true
	}

	for product, artifact := range map[string]string{"Redisson": "redisson", "Curator": "curator-recipes", "ZooKeeper": "zookeeper"} {
		prefix := javaDir + "/jars/" + artifact + "-"
		jars, err := filepath.Glob(prefix + "[0-9]*.jar")
		if err != nil || len(jars) != 1 {
			return fmt.Errorf("found %d jars of %s, want 1", len(jars), product)
		}
		b.result.Versions[product] = strings.TrimSuffix(strings.TrimPrefix(jars[0], prefix), ".jar")
	}

	// The output begins like "openjdk 25.0.3 2026-04-21".
	out, err := runProgram(ctx, "java", "--version")
	if err != nil {
		return err
	}
	var vendor, version string
	if _, err := fmt.Sscan(string(out), &vendor, &version); err != nil {
		return fmt.Errorf("parse the version of Java: %w", err)
	}
	b.result.Versions["Java"], _, _ = strings.Cut(version, "-")
	return nil
}

// jvm is a running load generator for one library. See java/Load.java.
type jvm struct {
	library string
	input   io.Writer
	output  *bufio.Reader
}

// startJVM requires buildJava. The process prints its failures to our standard error, and ends with its input.
func (b *bench) startJVM(ctx context.Context, library string) *jvm {
	cmd := exec.CommandContext(ctx, "java", "-cp", javaClassPath, "Load", library)
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		b.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.t.Fatalf("start java: %v", err)
	}
	b.t.Cleanup(func() {
		// Wait only reports the kill.
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return &jvm{library: library, input: input, output: bufio.NewReader(output)}
}

// run runs a load once, and returns the grants per second and the longest wait in milliseconds.
func (j *jvm) run(addr string, load threadLoad, leadIn, duration time.Duration) (rate, longestWait float64, err error) {
	_, err = fmt.Fprintln(j.input, addr, load.threads, load.permits, load.hold.Milliseconds(), leadIn.Milliseconds(), duration.Milliseconds())
	if err != nil {
		return 0, 0, fmt.Errorf("write to the load generator for %s: %w", j.library, err)
	}
	if _, err := fmt.Fscanln(j.output, &rate, &longestWait); err != nil {
		return 0, 0, fmt.Errorf("read from the load generator for %s: %w", j.library, err)
	}
	return rate, longestWait, nil
}

// startZooKeeper starts an ensemble with the settings of ZooKeeper's sample file, which fsync every write. It requires
// buildJava.
func (b *bench) startZooKeeper(ctx context.Context, size int) rivalCluster {
	settings := "tickTime=2000\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false\nclientPortAddress=127.0.0.1\n"
	if size > 1 {
		for i := range size {
			settings += fmt.Sprintf("server.%d=%s:%s\n", i+1, testserver.FreeAddr(b.t), port(testserver.FreeAddr(b.t)))
		}
	}

	var c rivalCluster
	var nodes []*process.Process
	for i := range size {
		addr := testserver.FreeAddr(b.t)
		dir := b.t.TempDir()
		files := map[string]string{
			"zoo.cfg": fmt.Sprintf("%sdataDir=%s\nclientPort=%s\n", settings, dir, port(addr)),
			"myid":    fmt.Sprint(i + 1),
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				b.t.Fatal(err)
			}
		}

		cmd := exec.Command("java", "-cp", javaClassPath, "org.apache.zookeeper.server.quorum.QuorumPeerMain", filepath.Join(dir, "zoo.cfg"))
		node, err := process.Start(cmd, func(string) bool { return false })
		if err != nil {
			b.t.Fatalf("start ZooKeeper: %v", err)
		}
		b.t.Cleanup(node.Kill)
		nodes = append(nodes, node)
		c.addrs = append(c.addrs, addr)
		c.pids = append(c.pids, node.Pid())
	}

	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	for i, node := range nodes {
		for !strings.Contains(zooKeeperStatus(c.addrs[i]), "Mode: ") {
			if !node.Running() || sleep(ctx, 100*time.Millisecond) != nil {
				b.t.Fatalf("ZooKeeper did not start:\n%s", node.Log())
			}
		}
	}
	return c
}

// zooKeeperLeader returns the address of the leader, or of the only node.
func zooKeeperLeader(c rivalCluster) string {
	for _, addr := range c.addrs {
		if strings.Contains(zooKeeperStatus(addr), "Mode: leader") {
			return addr
		}
	}
	return c.addrs[0]
}

// zooKeeperStatus returns a node's answer to "srvr", if any. It names the node's mode once that is ready for clients.
func zooKeeperStatus(addr string) string {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return ""
	}
	defer conn.Close()

	conn.SetDeadline(time.Now().Add(time.Second))
	if _, err := io.WriteString(conn, "srvr"); err != nil {
		return ""
	}
	status, _ := io.ReadAll(conn) // the node may reset the connection after its answer
	return string(status)
}

func port(addr string) string { return addr[strings.LastIndex(addr, ":")+1:] }
