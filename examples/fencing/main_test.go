package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
)

// build compiles a command and returns the path of the binary.
func build(t *testing.T, dir, pkg string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "binary")
	out, err := exec.CommandContext(t.Context(), "go", "build", "-C", dir, "-o", binary, pkg).CombinedOutput()
	if err != nil {
		t.Fatalf("build %s: %v\n%s", pkg, err, out)
	}
	return binary
}

// serve starts a server and returns its address.
func serve(t *testing.T) string {
	t.Helper()
	server := exec.Command(build(t, "../..", "./cmd/semserver"),
		"--listen", "127.0.0.1:0", "--http", "", "--data-dir", t.TempDir(), "--log-format", "json")
	log, err := server.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Signal(syscall.SIGTERM)
		_ = server.Wait()
	})
	for lines := bufio.NewScanner(log); lines.Scan(); {
		var line struct{ Msg, Listen string }
		if json.Unmarshal(lines.Bytes(), &line) == nil && line.Msg == "ready" {
			return line.Listen
		}
	}
	t.Fatal("the semserver ended before it was ready")
	return ""
}

func TestPausedWriterIsRejected(t *testing.T) {
	demo := exec.CommandContext(t.Context(), build(t, ".", "."), "-addr", serve(t))
	demo.Stderr = os.Stderr

	out, err := demo.Output()

	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := regexp.MustCompile(`^slow: holds slot 0 with token (\d+)
slow is paused for longer than its lease
quick: holds slot 0 with token (\d+)
quick: written
slow resumes, unaware that its lease has expired
slow: rejected: stale fencing token
the table contains a row from quick with token (\d+)
$`)
	m := want.FindStringSubmatch(string(out))
	if m == nil {
		t.Fatalf("output does not match %s:\n%s", want, out)
	}
	if slow, quick := m[1], m[2]; len(slow) > len(quick) || slow >= quick || m[3] != quick {
		t.Errorf("got tokens %s, %s and %s, want a larger one for quick, in its row", slow, quick, m[3])
	}
	fmt.Fprint(t.Output(), string(out))
}
