package testserver

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
)

// target is a command and the way in which it is built.
type target struct {
	dir  string // relative to the repository
	race bool
}

// builds maps a target to a function that builds it once, and returns the path of its binary.
var builds sync.Map

// Build compiles a command of this module, such as "cmd/semctl", without the race detector. It returns the path of the
// binary.
func Build(t testing.TB, dir string) string {
	t.Helper()
	return build(t, dir, false)
}

// PatchServer returns the path of a server in which a text, such as a part of the Lua, is replaced by one of the same length.
func PatchServer(t testing.TB, text, replacement string) string {
	t.Helper()
	program, err := os.ReadFile(Build(t, "cmd/semserver"))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(program, []byte(text)) {
		t.Fatalf("the server does not contain %q", text)
	}

	// A process that another test starts meanwhile would inherit the open file, which could then not be run.
	syscall.ForkLock.Lock()
	defer syscall.ForkLock.Unlock()
	binary := filepath.Join(t.TempDir(), "semserver")
	if err := os.WriteFile(binary, bytes.ReplaceAll(program, []byte(text), []byte(replacement)), 0o700); err != nil {
		t.Fatal(err)
	}
	return binary
}

func build(t testing.TB, dir string, race bool) string {
	t.Helper()
	key := target{dir: dir, race: race}
	once, _ := builds.LoadOrStore(key, sync.OnceValues(key.compile))
	binary, err := once.(func() (string, error))()
	if err != nil {
		t.Fatalf("build %s: %v", dir, err)
	}
	return binary
}

// compile brings the binary in .cache/tests up to date. If another test process has just done that, go build has
// nothing to do.
func (tg target) compile() (binary string, err error) {
	root, err := RepositoryRoot()
	if err != nil {
		return "", err
	}
	if err := dependOnSources(root); err != nil {
		return "", err
	}

	// Both variants use flags with which the packages have usually been compiled before: by "go test -race", or by
	// "make build".
	cmd := exec.Command("go", "build", "-buildvcs=false")
	cmd.Dir = root
	cache := filepath.Join(root, ".cache", "tests")
	if tg.race {
		cache = filepath.Join(cache, "race")
		cmd.Args = append(cmd.Args, "-race")
	} else {
		cmd.Args = append(cmd.Args, "-trimpath")
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	}
	binary = filepath.Join(cache, filepath.Base(tg.dir))
	cmd.Args = append(cmd.Args, "-o", binary, "./"+tg.dir)

	// Without the lock, packages that start together would all link the binary, and replace it under each other.
	lock, err := lockFile(binary + ".lock")
	if err != nil {
		return "", err
	}
	defer lock.Close()

	if output, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, output)
	}
	return binary, nil
}

// lockFile creates a file and waits for its exclusive lock. Closing the file releases the lock.
func lockFile(path string) (*os.File, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
		file.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return file, nil
}

// dependOnSources reads the directories that hold the server's code. "go test" reuses a cached result unless something
// that the test imports or reads has changed, and it cannot see what "go build" reads.
func dependOnSources(root string) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() || path == root {
			return err
		}
		hidden := strings.HasPrefix(entry.Name(), ".")
		if hidden || slices.Contains([]string{"docs", "node_modules", "sdk", "tests"}, entry.Name()) {
			return fs.SkipDir
		}
		return nil
	})
}

// RepositoryRoot returns the directory of the go.mod to which the test belongs.
var RepositoryRoot = sync.OnceValues(func() (string, error) {
	goMod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find the repository: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(goMod))), nil
})

func testHasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// raceOptions returns the environment variable that configures a server's race detector. The server ignores the known
// races in dependencies, and does not sleep for a second before it exits.
func raceOptions(t testing.TB) string {
	t.Helper()
	root, err := RepositoryRoot()
	if err != nil {
		t.Fatal(err)
	}
	suppressions := filepath.Join(root, "tools", "race-suppressions.txt")
	return fmt.Sprintf("GORACE=suppressions=%q atexit_sleep_ms=0 %s", suppressions, os.Getenv("GORACE"))
}
