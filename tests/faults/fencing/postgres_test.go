package fencing

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/semserver/semserver/internal/testing/process"
)

// Error codes of PostgreSQL.
const (
	codeStale         = "SEM01" // raised by the guide's check_token
	codeSerialization = "40001"
)

// errorCode returns the code of an error that PostgreSQL has sent, or "".
func errorCode(err error) string {
	if sent, ok := errors.AsType[*pgconn.PgError](err); ok {
		return sent.Code
	}
	return ""
}

// postgres is a temporary PostgreSQL server. It listens only on a Unix socket in a private directory.
type postgres struct {
	dir     string
	schemas int // the number of schemas that setUp has created
}

// startPostgres starts a server that runs until the test ends.
func startPostgres(t *testing.T) *postgres {
	t.Helper()

	// Another user could not enter t.TempDir, and its path can be too long for a socket.
	dir, err := os.MkdirTemp("", "postgres-") //nolint:usetesting
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })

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

	// The test never crashes PostgreSQL, so it does not need the flushes.
	cmd := command("postgres", "-D", "data", "-k", dir, "--listen_addresses=", "--port=5432", "--fsync=off")
	server, err := process.Start(cmd, func(line string) bool { return strings.Contains(line, "ready to accept connections") })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		server.Signal(syscall.SIGINT) // SIGTERM would wait for the clients
		if err := server.AwaitExit(); err != nil {
			t.Errorf("stop PostgreSQL: %v\n%s", err, server.Log())
		}
	})
	if err := server.AwaitReady(); err != nil {
		t.Fatalf("start PostgreSQL: %v\n%s", err, server.Log())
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

// setUp creates the guide's tables in a new schema, and returns a connection string that selects it.
func (p *postgres) setUp(t *testing.T) string {
	t.Helper()
	p.schemas++
	schema := fmt.Sprint("schema", p.schemas)
	database := fmt.Sprintf("host='%s' port=5432 user=postgres dbname=postgres search_path=%s", p.dir, schema)

	conn := connect(t, database)
	execute(t, conn, "CREATE SCHEMA "+schema)
	execute(t, conn, guideSQL(t, "Once for each database"))
	execute(t, conn, guideSQL(t, "Once for each semaphore"))
	return database
}

// connect opens a connection that is closed when the test ends.
func connect(t *testing.T, database string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

func execute(t *testing.T, conn *pgx.Conn, sql string) {
	t.Helper()
	if _, err := conn.Exec(t.Context(), sql); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}
