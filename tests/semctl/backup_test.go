package semctl

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

// run runs a command line with one argument, $0, and checks its exit status and its output.
func (s *server) run(line, arg string, status int, output string) {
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

func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	s := start(t)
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

func TestFailedBackupLeavesTheOldFile(t *testing.T) {
	t.Parallel()
	s := start(t)
	for i := range 50 {
		s.do("SEM.CREATE", fmt.Sprint("filler-", i), 1)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "saved")
	must(0, os.WriteFile(file, []byte("old"), 0o600))
	network := startProxy(t, s.Addr)
	network.BreakAfter(1000, true)

	command(t, network.Addr, `semctl backup "$0"`, file).start().wantExit(69).awaitOutput("during the backup")

	wantFiles(t, dir, "saved")
	if got := string(must(os.ReadFile(file))); got != "old" {
		t.Errorf("got %q, want the old content", got)
	}
}

func TestApplyAndRestoreRecognizeEachOthersFiles(t *testing.T) {
	t.Parallel()
	s := start(t)
	file := filepath.Join(t.TempDir(), "saved")
	s.run(`semctl backup "$0"`, file, 0, "saved")
	s.run(`semctl apply -f "$0"`, file, 64, "is a backup, not a settings file; load it with semctl restore")

	must(0, os.WriteFile(file, []byte(output(t, s.Addr, "export")), 0o600))
	s.run(`semctl restore "$0" --yes`, file, 1, "is a settings file, not a backup; load it with semctl apply")
}

func TestKeepDeletesOnlyOldBackups(t *testing.T) {
	t.Parallel()
	s := start(t)
	dir := t.TempDir()
	// The last two are from the future, as if the clock had been set back.
	names := []string{"notes.txt", "semserver-20010101T000000Z.backup", "semserver-29980101T000000Z.backup", "semserver-29990101T000000Z.backup"}
	for _, name := range append(names, "semserver-by-hand.backup", ".semserver-running.tmp", ".semserver-killed.tmp") {
		must(0, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	must(0, os.Chtimes(filepath.Join(dir, ".semserver-killed.tmp"), time.Time{}, time.Now().Add(-2*time.Hour)))
	s.run(`semctl backup "$0" --keep 0`, dir, 64, "at least 1")
	s.run(`semctl backup "$0/file" --keep 2`, dir, 64, "needs a directory")

	s.run(`semctl backup "$0" --keep 2`, dir, 0, `semserver-\d{8}T\d{6}Z\.backup`)

	saved := must(filepath.Glob(filepath.Join(dir, "semserver-20*")))[0]
	wantFiles(t, dir, ".semserver-running.tmp", names[0], filepath.Base(saved), names[3], "semserver-by-hand.backup")
	s.run(`semctl restore "$0" --yes`, saved, 0, "restored 1 semaphore")
}
