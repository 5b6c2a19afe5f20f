package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// run runs a command line with one argument, $0, and checks its exit status and its output.
func (s *jobServer) run(line, arg string, status int, output string) {
	s.t.Helper()
	command(s.t, s.Addr, line, arg).start().wantExit(status).awaitOutput(output)
}

func wantFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	var got []string
	for _, entry := range must(os.ReadDir(dir)) {
		got = append(got, entry.Name())
	}
	if !slices.Equal(got, want) {
		t.Errorf("got the files %q, want %q", got, want)
	}
}

func TestSemctlBackupAndRestore(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	release := s.occupy()
	file := filepath.Join(t.TempDir(), "saved")
	s.run(`semctl backup "$0"`, file, 0, `^saved 1 semaphore with 1 holder to .*saved\n$`)
	if mode := must(os.Stat(file)).Mode(); mode != 0o600 {
		t.Errorf("got the mode %v, want 0600", mode)
	}

	s.run(`semctl restore "$0" --yes`, file, 1, `INUSE .* add --force`)
	release()
	s.run(`semctl restore "$0"`, file, 64, `add --yes to replace .*1 semaphore with 1 holder`)
	s.run(`semctl restore - <"$0"`, file, 64, `add --yes`)
	s.run(`head -c -1 "$0" | semctl restore - --yes`, file, 1, `truncated; nothing was changed`)
	s.wantIdle()

	s.run(`semctl restore "$0" --yes --json`, file, 0, `"semaphores":1,"holders":1,"in_use":1`)
	s.await("in_use", 1)
	s.run(`semctl backup - | semctl restore - --yes --force`, "", 0, `restored 1 semaphore with 1 holder`)
	testutil.Await(t, func() error {
		log := s.Log()
		if !strings.Contains(log, "backup taken") || !strings.Contains(log, "backup restored") {
			return fmt.Errorf("got the log\n%s\nwant both events", log)
		}
		return nil
	})
}

func TestSemctlFailedBackupLeavesTheOldFile(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	for i := range 50 {
		s.do("SEM.CREATE", fmt.Sprint("filler-", i), 1)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "saved")
	writeFile(t, file, "old")
	network := startRelay(t, s.Addr)
	network.BreakAfter(1000, true)

	command(t, network.Addr, `semctl backup "$0"`, file).start().wantExit(69).awaitOutput("during the backup")

	wantFiles(t, dir, "saved")
	if got := string(must(os.ReadFile(file))); got != "old" {
		t.Errorf("got %q, want the old content", got)
	}
}

func TestSemctlApplyAndRestoreRecognizeEachOthersFiles(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	file := filepath.Join(t.TempDir(), "saved")
	s.run(`semctl backup "$0"`, file, 0, "saved")
	s.run(`semctl apply -f "$0"`, file, 64, "is a backup, not a settings file; load it with semctl restore")

	writeFile(t, file, semctlOutput(t, s.Addr, "export"))
	s.run(`semctl restore "$0" --yes`, file, 1, "is a settings file, not a backup; load it with semctl apply")
}

func TestSemctlKeepDeletesOnlyOldBackups(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	dir := t.TempDir()
	suffix := "-" + s.MustRaft().Leader + ".backup"
	foreign := []string{
		".semserver-notes.tmp", "notes.txt", "semserver-19990101T000000.5Z" + suffix, "semserver-by-hand.backup",
		"semserver-19990101T000000Z.backup", "semserver-19990101T000000Z-0123456789abcdef.backup",
	}
	// Two are from the future, as if the clock had been set back.
	obsolete := []string{".semserver-1.tmp", "semserver-20010101T000000Z" + suffix, "semserver-29980101T000000Z" + suffix}
	newest := "semserver-29990101T000000Z" + suffix
	for _, name := range slices.Concat(foreign, obsolete, []string{newest}) {
		writeFile(t, filepath.Join(dir, name), "")
		noError(t, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-2*time.Hour)))
	}
	const inProgress = ".semserver-2.tmp"
	writeFile(t, filepath.Join(dir, inProgress), "")
	s.run(`semctl backup "$0" --keep 0`, dir, 64, "at least 1")
	s.run(`semctl backup "$0/file" --keep 2`, dir, 64, "needs a directory")

	s.run(`semctl backup "$0" --keep 2`, dir, 0, `semserver-\d{8}T\d{6}Z`+suffix)

	saved := must(filepath.Glob(filepath.Join(dir, "semserver-20*")))[0]
	kept := append(foreign, inProgress, newest, filepath.Base(saved))
	slices.Sort(kept)
	wantFiles(t, dir, kept...)
	s.run(`semctl restore "$0" --yes`, saved, 0, "restored 1 semaphore")
}

func TestSemctlKeepSparesTheBackupsFromBeforeALossOfData(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			t.Parallel()
			var nodes testserver.Nodes
			if size == 1 {
				nodes = testserver.Nodes{testserver.Start(t)}
			} else {
				nodes = testserver.Config{Flags: steady}.StartCluster(t, size).Nodes
			}
			dir := t.TempDir()
			backUp := func(n *testserver.Node, wantCount int) {
				t.Helper()
				command(t, n.Addr, `semctl backup "$0" --keep 1 --timeout 1m`, dir).start().wantExit(0)
				if files := must(os.ReadDir(dir)); len(files) != wantCount {
					t.Fatalf("got the files %v, want %d", files, wantCount)
				}
			}

			// Neither a restart nor the choice of a node makes it another cluster.
			backUp(nodes[0], 1)
			nodes.Kill()
			nodes.Start()
			for _, n := range nodes {
				backUp(n, 1)
			}

			nodes.Kill()
			for _, n := range nodes {
				n.Wipe()
			}
			nodes.Start()
			backUp(nodes[0], 2)
			backUp(nodes[size-1], 2)
		})
	}
}

func TestSemctlKeepSavesButDeletesNothingWithoutTheClustersID(t *testing.T) {
	t.Parallel()
	n := testserver.Start(t, "--acl-file", tempFile(t, "user default on nopass ~* +@all\nuser saver on >secret ~* +sem.backup\n"))
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "semserver-20010101T000000Z.backup"), "")

	line := `env SEMSERVER_PASSWORD=secret semctl --user saver backup "$0" --keep 1`
	command(t, n.Addr, line, dir).start().wantExit(1).awaitOutput(`add \+info`)

	if files := must(os.ReadDir(dir)); len(files) != 2 {
		t.Errorf("got the files %v, want the old and the new backup", files)
	}
}

// The other run would otherwise do the same to this run's backup, and none would be left.
func TestSemctlKeepSparesTheBackupOfAConcurrentRun(t *testing.T) {
	t.Parallel()
	s := startJobServer(t)
	dir := t.TempDir()
	network := startRelay(t, s.Addr)
	network.Shut()
	run := command(t, network.Addr, `semctl backup "$0" --keep 1 --timeout 1m`, dir).start()
	testutil.Until(t, "the backup has started", func() bool { return len(must(os.ReadDir(dir))) > 0 })

	other := filepath.Join(dir, "semserver-20010101T000000Z-"+s.MustRaft().Leader+".backup")
	writeFile(t, other, "")
	network.Restore()

	run.wantExit(0)
	if _, err := os.Stat(other); err != nil {
		t.Error(err)
	}
}
