package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/docpage"
	"github.com/semserver/semserver/semservertest"
)

// TestGoClientQuickStart runs the program and the commands at the top of docs/reference/client.md.
// tests/docs runs the rest of the page. It has no network, which `go mod tidy` may need.
func TestGoClientQuickStart(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("../..")
	wantErr(t, err, nil)
	blocks := docpage.CoveredBlocks(t, filepath.Join(root, "docs/reference/client.md"), 2)
	program := strings.Replace(blocks[0], client.DefaultAddr, semservertest.Start(t), 1)
	commands := blocks[1]

	// The page expects the new directory next to the clone.
	dir := filepath.Join(t.TempDir(), "loader")
	wantErr(t, os.Mkdir(dir, 0o700), nil)
	wantErr(t, os.Symlink(root, filepath.Join(dir, "../semserver")), nil)
	wantErr(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o600), nil)

	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath") // as in `make build`, to share its cache
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "loading in slot 0 with token ") {
		t.Errorf("%v\n%s", err, out)
	}
}
