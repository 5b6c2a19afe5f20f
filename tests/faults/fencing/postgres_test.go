package fencing

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"github.com/semserver/semserver/internal/testing/process"
)

// postgres is a temporary PostgreSQL server.
type postgres struct {
	dir     string
	schemas int // the number of schemas that setUp has created
}

func startPostgres(t *testing.T) server {
	t.Helper()
	dir := serverDir(t)

	// PostgreSQL refuses to run as root.
	var user *syscall.Credential
	if os.Getuid() == 0 {
		const nobody = 65534
		user = &syscall.Credential{Uid: nobody, Gid: nobody}
		if err := os.Chown(dir, nobody, nobody); err != nil {
			t.Fatal(err)
		}
	}
	programs := findPostgres(t)
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(programs, name), args...)
		cmd.Dir = dir
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: user}
		return cmd
	}

	initdb := command("initdb", "--pgdata=data", "--username=postgres", "--auth=trust", "--no-locale", "--no-sync")
	if output, err := initdb.CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, output)
	}

	// The test never crashes PostgreSQL, so it does not need the fsyncs.
	cmd := command("postgres", "-D", "data", "-k", dir, "--listen_addresses=", "--port=5432", "--fsync=off")
	running, err := process.Start(cmd, func(line string) bool { return strings.Contains(line, "ready to accept connections") })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		running.Signal(syscall.SIGINT) // SIGTERM would wait for the clients
		if err := running.AwaitExit(); err != nil {
			t.Errorf("stop PostgreSQL: %v\n%s", err, running.Log())
		}
	})
	if err := running.AwaitReady(); err != nil {
		t.Fatalf("start PostgreSQL: %v\n%s", err, running.Log())
	}
	return &postgres{dir: dir}
}

// findPostgres returns the directory of the server's programs. Debian keeps them out of the PATH.
func findPostgres(t *testing.T) string {
	t.Helper()
	if initdb, err := exec.LookPath("initdb"); err == nil {
		return filepath.Dir(initdb)
	}
	versions, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if len(versions) == 0 {
		t.Fatal("PostgreSQL is not installed; run: make fencing")
	}
	return filepath.Dir(versions[len(versions)-1])
}

func (p *postgres) setUp(t *testing.T) database {
	t.Helper()
	p.schemas++
	schema := fmt.Sprint("schema", p.schemas)
	d := database{
		Driver:     "pgx",
		Source:     fmt.Sprintf("host='%s' port=5432 user=postgres dbname=postgres search_path=%s", p.dir, schema),
		ListFormat: "{%s}",
	}

	execute(t, connect(t, d), "CREATE SCHEMA "+schema, guideSQL(t, "Once for each database"), guideSQL(t, "Once for each semaphore"))
	return d
}
