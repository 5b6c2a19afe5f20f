package faults

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/netfault"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// maxDataDirMiB is the formula of docs/operation/cluster.md: the log, and three snapshots of a state below 1 MiB.
const maxDataDirMiB = 304 + 3

// checkDiskUsage fails the test if a data directory exceeds the formula. The nodes may be running.
func checkDiskUsage(t testing.TB, nodes testserver.Nodes) {
	t.Helper()
	for _, n := range nodes {
		var size int64
		noError(t, filepath.Walk(n.DataDir, func(_ string, info fs.FileInfo, err error) error {
			if errors.Is(err, fs.ErrNotExist) {
				return nil // the node has just deleted or renamed it
			}
			if err != nil {
				return err
			}
			size += info.Size()
			return nil
		}))
		if size > maxDataDirMiB<<20 {
			t.Errorf("node %v: the data directory has grown to %d MiB, want at most %d", n, size>>20, maxDataDirMiB)
		}
	}
}

// mountVolume returns the root of an empty file system. A user namespace allows that without privileges.
func mountVolume(t *testing.T, mib int) string {
	t.Helper()
	dir := t.TempDir()
	script := fmt.Sprintf(`mount -t tmpfs -o size=%dm tmpfs "$0" && echo mounted && cat`, mib)
	owner := exec.Command("unshare", "--map-root-user", "--mount", "sh", "-c", script, dir)
	owner.Stderr = t.Output()
	stdin, err := owner.StdinPipe()
	noError(t, err)
	stdout, err := owner.StdoutPipe()
	noError(t, err)

	noError(t, owner.Start())
	t.Cleanup(func() {
		stdin.Close()
		noError(t, owner.Wait())
	})
	if !bufio.NewScanner(stdout).Scan() {
		t.Fatal("cannot mount a volume; see CONTRIBUTING.md on user namespaces")
	}
	return fmt.Sprintf("/proc/%d/root%s", owner.Process.Pid, dir)
}

// fillVolume takes all free space, as another program could.
func fillVolume(t *testing.T, volume string) {
	t.Helper()
	file, err := os.CreateTemp(volume, "filler")
	noError(t, err)
	defer file.Close()

	block := make([]byte, 1<<20)
	for err == nil {
		_, err = file.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

// removeFillers undoes fillVolume.
func removeFillers(t *testing.T, volume string) {
	t.Helper()
	fillers, err := filepath.Glob(filepath.Join(volume, "filler*"))
	noError(t, err)
	for _, filler := range fillers {
		noError(t, os.Remove(filler))
	}
}

// growLog adds that much to the log, while the state stays small. It stops at the first error.
func growLog(n *testserver.Node, mib int) error {
	const pipelined = 16
	c := n.Dial()
	defer c.Close()

	name := strings.Repeat("x", 1024)
	for written := 0; written < mib<<20; written += pipelined * 3 * len(name) {
		for range pipelined {
			c.MustSend("SEM.ACQUIRE", name, "HOLDER", name, "LABEL", name, "CAPACITY", 1)
		}
		for range pipelined {
			if reply, failed := c.MustReceive().(resptest.Error); failed {
				return fmt.Errorf("after %d MiB: %.100v", written>>20, reply)
			}
		}
	}
	return nil
}

// A leader that is cut off has entries that its successor replaces. That starts a new segment each time.
func TestPartitionsOfTheLeaderDoNotFillItsDisk(t *testing.T) {
	t.Parallel()
	cluster := startCluster(t, 3)
	n := cluster.Leader()
	segments := func() int {
		files, err := filepath.Glob(filepath.Join(n.DataDir, "wal", "*.wal"))
		noError(t, err)
		return len(files)
	}

	// On a busy machine, the leader may step down before the request arrives. Such a round replaces nothing.
	const wantSegments = 7
	for round := 0; segments() < wantSegments; round++ {
		if round == 30 {
			t.Fatalf("got %d segments after %d partitions, want %d", segments(), round, wantSegments)
		}

		testutil.Until(t, "the same node leads again", func() bool {
			leader := cluster.Leader()
			if leader != n {
				_, _ = leader.Query("SEM.NODE", "TRANSFER", n.ID) // can time out on a busy machine
			}
			return leader == n
		})
		c := n.Dial()
		awaitReady(c)
		term := n.MustRaft().Term

		cluster.Partition(netfault.Rule{Cut: true}, n)
		c.MustSend("SEM.ACQUIRE", "lock", "CAPACITY", 1)
		successor := cluster.LeaderAfter(term)
		cluster.Network.Heal()
		n.AwaitCatchUp(successor)
		checkDiskUsage(t, cluster.Nodes)
	}
}

func TestNewNodeRejectsVolumeThatIsTooSmall(t *testing.T) {
	t.Parallel()
	n := testserver.Config{NoRace: true}.New(t)
	n.DataDir = mountVolume(t, 60)
	n.Launch()
	n.AwaitFailure("needs at least 100 MiB, but only 60 MiB are free")
}

func TestNodeStartsOnVolumeThatAnotherProgramHasFilled(t *testing.T) {
	t.Parallel()
	volume := mountVolume(t, 250)
	n := testserver.Config{NoRace: true}.New(t)
	n.DataDir = filepath.Join(volume, "data")
	n.Start()
	takeAllPermits(n.Dial())

	// The first restart gives back the spare segment, and the second the unused part of the current one.
	for range 2 {
		n.Kill()
		fillVolume(t, volume)
		n.Start()
		noError(t, growLog(n, 1))
		noError(t, n.Dial().CheckUsage("pool", 200, 0, 0))
	}
}

// After the restarts, the current segment is sparse. So the next lack of space fails the append, and not the reservation.
func TestNodeOutlastsVolumeThatFillsAgainAfterARestart(t *testing.T) {
	t.Parallel()
	volume := mountVolume(t, 250)
	n := testserver.Config{NoRace: true, Flags: []string{"--hold", "1s"}}.New(t)
	n.DataDir = filepath.Join(volume, "data")
	n.Start()
	takeAllPermits(n.Dial())
	for range 2 {
		n.Kill()
		fillVolume(t, volume)
		n.Start()
	}
	removeFillers(t, volume)
	testutil.Await(t, func() error { return growLog(n, 1) })

	// Small entries still fit into the last block for a while, so count from when the node was last ready.
	const longerThanOtherFailuresMayLast = 32 * time.Second
	fillVolume(t, volume)
	for lastReady := time.Now(); time.Since(lastReady) < longerThanOtherFailuresMayLast; time.Sleep(100 * time.Millisecond) {
		if !n.Running() {
			t.Fatal("the node has exited")
		}
		if n.Readyz() == nil {
			_ = growLog(n, 1) // fails, which is its purpose
			lastReady = time.Now()
		}
	}

	removeFillers(t, volume)
	testutil.Await(t, func() error { return growLog(n, 1) })
	n.Restart()
	noError(t, n.Dial().CheckUsage("pool", 200, 0, 0))
}

func TestNodeStartsOnVolumeThatItsLogHasFilled(t *testing.T) {
	t.Parallel()
	// With this flag, only the lack of space causes a snapshot.
	n := testserver.Config{NoRace: true, Flags: []string{"--snapshot-bytes", "1000000000"}}.New(t)
	n.DataDir = mountVolume(t, 120)
	n.Start()
	takeAllPermits(n.Dial())

	// A file in place of the directory makes every snapshot fail.
	snapshots := filepath.Join(n.DataDir, "snapshots")
	noError(t, os.Remove(snapshots))
	noError(t, os.WriteFile(snapshots, nil, 0o600))
	if growLog(n, 120) == nil {
		t.Fatal("the log has not filled the volume")
	}
	n.AwaitLog("no space left on device")
	n.Kill()

	noError(t, os.Remove(snapshots))
	n.Start()
	testutil.Await(t, func() error { return growLog(n, 10) })
	noError(t, n.Dial().CheckUsage("pool", 200, 0, 0))
}

// A follower that installs a snapshot starts a new segment before it deletes the old ones.
func TestFollowerInstallsSnapshotWithoutRoomForASegment(t *testing.T) {
	t.Parallel()
	cluster := testserver.Config{NoRace: true}.NewCluster(t, 3)
	small := cluster.Nodes[2]
	volume := mountVolume(t, 120)
	small.DataDir = filepath.Join(volume, "data")
	cluster.Start()
	cluster.AwaitMembers(3)
	small.Kill()
	noError(t, os.WriteFile(filepath.Join(volume, "filler"), make([]byte, 100<<20), 0o600))

	// Until a restart, raft-wal still serves the entries that a snapshot has deleted from its current segment.
	noError(t, growLog(cluster.Leader(), 30))
	others := cluster.Without(small)
	for _, n := range others {
		n.AwaitCatchUp(cluster.Leader())
		n.Dial().Want("OK", "SEM.NODE", "SNAPSHOT")
	}
	others.Kill()
	others.Start()

	small.Start()
	small.AwaitCatchUp(others[0])
	if installed, err := os.ReadDir(filepath.Join(small.DataDir, "snapshots")); len(installed) == 0 {
		t.Errorf("the follower has caught up without a snapshot (%v)", err)
	}
}
