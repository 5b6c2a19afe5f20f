package fencing

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/process"
)

// inMariaDB ends the first comment of the guide's blocks for MySQL and MariaDB.
const inMariaDB = ", in MySQL and MariaDB"

// mariaDB is a temporary MariaDB server.
type mariaDB struct {
	socket    string
	databases int // the number of databases that setUp has created
}

func startMariaDB(t *testing.T) server {
	t.Helper()
	dir := serverDir(t)
	m := &mariaDB{socket: filepath.Join(dir, "socket")}

	options := []string{"--no-defaults", "--datadir=" + filepath.Join(dir, "data"), "--innodb-log-file-size=8M"}
	if os.Getuid() == 0 {
		options = append(options, "--user=root") // or it refuses to run as root
	}
	install := exec.Command("mariadb-install-db", append(options, "--auth-root-authentication-method=normal", "--skip-name-resolve")...)
	if output, err := install.CombinedOutput(); err != nil {
		t.Fatalf("mariadb-install-db: %v; run: make fencing\n%s", err, output)
	}

	program, err := exec.LookPath("mariadbd")
	if err != nil {
		program = "/usr/sbin/mariadbd" // Debian has that directory only in root's PATH
	}
	cmd := exec.Command(program, append(options,
		"--socket="+m.socket,
		"--skip-networking",
		"--innodb-flush-log-at-trx-commit=0",    // the test never crashes it
		"--loose-innodb-snapshot-isolation=off", // as in MySQL, and in MariaDB before 11.6
	)...)
	running, err := process.Start(cmd, func(line string) bool { return strings.Contains(line, "ready for connections") })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(running.Kill)
	if err := running.AwaitReady(); err != nil {
		t.Fatalf("start MariaDB: %v\n%s", err, running.Log())
	}
	return m
}

func (m *mariaDB) setUp(t *testing.T) database {
	t.Helper()
	return m.setUpWith(t, mariaDBScript(t))
}

// setUpWith is like setUp, but takes the SQL that creates the tables and the check.
func (m *mariaDB) setUpWith(t *testing.T, fence string) database {
	t.Helper()
	m.databases++
	name := fmt.Sprint("database", m.databases)
	script := fmt.Sprintf("CREATE DATABASE %[1]s;\nUSE %[1]s;\n", name) + fence

	// DELIMITER is a command of this client, which a driver would not understand.
	client := exec.Command("mariadb", "--no-defaults", "--socket="+m.socket, "--user=root")
	client.Stdin = strings.NewReader(script)
	if output, err := client.CombinedOutput(); err != nil {
		t.Fatalf("create the tables: %v\n%s", err, output)
	}

	return database{
		Driver:     "mysql",
		Source:     fmt.Sprintf("root@unix(%s)/%s", m.socket, name),
		Settings:   guideStatements(t, "Once for each connection"+inMariaDB),
		ListFormat: "[%s]",
	}
}
