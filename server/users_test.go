package server

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func usersFrom(t testing.TB, path string) func(*Config) {
	t.Helper()
	users, err := OpenUsers(path)
	if err != nil {
		t.Fatal(err)
	}
	return func(c *Config) { c.Users = users }
}

// withUsers writes an ACL file. It returns its path, and an option that loads it.
func withUsers(t testing.TB, text string) (string, func(*Config)) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "users.acl")
	writeFile(t, path, text)
	return path, usersFrom(t, path)
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func withPasswordFile(t *testing.T, path string) func(*Config) {
	t.Helper()
	return withPasswordFiles(t, session.PasswordFiles{Default: path})
}

func withPasswordFiles(t *testing.T, files session.PasswordFiles) func(*Config) {
	t.Helper()
	users, err := session.OpenPasswords(files, func(path string) (string, error) {
		text, err := os.ReadFile(path)
		if err == nil && len(text) == 0 {
			err = errors.New("empty")
		}
		return strings.TrimSpace(string(text)), err
	})
	if err != nil {
		t.Fatal(err)
	}
	return func(c *Config) { c.Users = users }
}

func TestReloadAppliesToPipelinesAndTransactions(t *testing.T) {
	path, users := withUsers(t, "user default on nopass ~* +@all\nuser app on >sesame ~* +@all")
	r := start(t, users)
	holder, app := r.dial(t), r.login(t, "app")
	holder.send("SEM.CREATE k 1").want("+OK\r\n")
	holder.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	app.send("SEM.ACQUIRE k HOLDER b WAIT 60000").send("SEM.RELEASE k b").send("SEM.INFO other")
	r.waitFor(t, "k", 1, 1)
	queuing := r.login(t, "app").send("MULTI").want("+OK\r\n")
	queuing.send("SEM.RELEASE k a").want("+QUEUED\r\n").send("PING").want("+QUEUED\r\n")

	writeFile(t, path, "user default on nopass ~* +@all\nuser app on >sesame ~other +@all -sem.release")
	holder.send("ACL LOAD").want("+OK\r\n")
	queuing.send("EXEC").want("*2\r\n" + noCommand("sem.release") + "+PONG\r\n")
	holder.send("SEM.RELEASE k a").want(":1\r\n")

	app.want(noKey)
	app.want(noCommand("sem.release"))
	app.want("-NOSEM no such semaphore\r\n")
	app.send("SEM.INFO k").want(noKey)
}

func TestReloadDisconnectsInvalidLogins(t *testing.T) {
	const rights = " ~* &* +@all\n"
	before := "user default on nopass" + rights + "user off on >sesame" + rights + "user gone on >sesame" + rights +
		"user changed on >sesame" + rights + "user rotated on >sesame" + rights + "user same on >sesame" + rights + "user free on nopass" + rights
	path, users := withUsers(t, before)
	r := start(t, users)
	anonymous, admin := r.dial(t).send("PING").want("+PONG\r\n"), r.login(t, "same")
	clients := map[string]*client{}
	for _, name := range []string{"off", "gone", "changed", "rotated", "same", "free"} {
		clients[name] = r.login(t, name)
	}
	admin.send("SEM.CREATE k 1").want("+OK\r\n")
	admin.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	clients["gone"].send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waitFor(t, "k", 1, 1)

	writeFile(t, path, "user default on >sesame"+rights+"user off off >sesame"+rights+"user changed on >other"+rights+
		"user rotated on >sesame >next"+rights+"user same on >sesame"+rights+"user free on >other"+rights)
	admin.send("ACL LOAD").want("+OK\r\n")

	for _, name := range []string{"off", "gone", "changed", "free"} {
		if output := clients[name].readToEOF(); output != "" {
			t.Errorf("%s received %q, want nothing", name, output)
		}
	}
	anonymous.readToEOF()
	r.waitFor(t, "k", 1, 0)
	for _, name := range []string{"rotated", "same"} {
		clients[name].send("ACL WHOAMI").want(fmt.Sprintf("$%d\r\n%s\r\n", len(name), name))
	}

	writeFile(t, path, before+"user last on >x"+rights)
	latecomer := r.dial(t).send("PING").want("-NOAUTH Authentication required.\r\n")
	admin.send("ACL LOAD").want("+OK\r\n")
	latecomer.send("PING").want("+PONG\r\n") // default needs no password any more

	writeFile(t, path, "user default on nopass"+rights)
	admin.send("ACL LOAD").want("+OK\r\n") // the caller gets its reply before it is disconnected
	admin.readToEOF()
}

// An attacker could connect early, and wait for the default user to lose its password.
func TestProtectedModeHoldsWhenUsersChange(t *testing.T) {
	path, users := withUsers(t, "user app on >sesame ~* +@all")
	r := startRemote(t, users)
	anonymous := r.dial(t).send("PING").want("-NOAUTH Authentication required.\r\n")
	app, admin := r.login(t, "app"), r.login(t, "app")

	writeFile(t, path, "user default on nopass ~* +@all\nuser app on >sesame ~* +@all")
	admin.send("ACL LOAD").want("+OK\r\n")

	for _, c := range []*client{anonymous, app, admin} {
		if output := c.readToEOF(); output != "" {
			t.Errorf("got %q, want nothing", output)
		}
	}
}

func TestInvalidFileChangesNothing(t *testing.T) {
	path, users := withUsers(t, "user default on nopass ~* &* +@all")
	var log testutil.LogBuffer
	r := start(t, users, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c := r.dial(t)
	writeFile(t, path, "user default off\nuser x +nosuch")
	c.send("ACL LOAD").want("-ERR users not reloaded: " + path + ":2: user \"x\": rule \"+nosuch\": unknown command or category\r\n")
	for range 5 {
		r.pollUsers()
	}
	if got := log.Count("users not reloaded"); got != 1 {
		t.Errorf("%d log lines, want 1: %s", got, log.String())
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		r.pollUsers()
	}
	if got := log.Count("users not reloaded"); got != 2 {
		t.Errorf("%d log lines, want one more: %s", got, log.String())
	}
	c.send("PING").want("+PONG\r\n")
}

func TestACLLoadWithoutFile(t *testing.T) {
	r := start(t)
	r.dial(t).send("ACL LOAD").want("-ERR users not reloaded: the server has no --acl-file or reloadable --password-file\r\n")
	r.WatchUsers() // returns
}

func TestPasswordFileIsReloaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	writeFile(t, path, "sesame\n")
	r := start(t, withPasswordFile(t, path))
	previous, anonymous := r.dial(t).send("AUTH sesame").want("+OK\r\n"), r.dial(t)

	writeFile(t, path, "") // truncated, as during a rewrite
	for range 3 {
		r.pollUsers()
	}
	previous.send("PING").want("+PONG\r\n")

	writeFile(t, path, "open\n")
	for range 2 {
		r.pollUsers()
	}
	previous.readToEOF()
	anonymous.send("AUTH sesame").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
	anonymous.send("AUTH open").want("+OK\r\n")

	writeFile(t, path, "open\n\n") // the password is the same
	anonymous.send("ACL LOAD").want("+OK\r\n")
	anonymous.send("PING").want("+PONG\r\n")
}

func TestOldPasswordIsAcceptedUntilItsFileChanges(t *testing.T) {
	dir := t.TempDir()
	files := session.PasswordFiles{Default: filepath.Join(dir, "password"), Old: filepath.Join(dir, "old")}
	writeFile(t, files.Default, "new")
	writeFile(t, files.Old, "old")
	r := start(t, withPasswordFiles(t, files))
	old := r.dial(t).send("AUTH old").want("+OK\r\n")
	moved := r.dial(t).send("AUTH new").want("+OK\r\n")

	writeFile(t, files.Old, "new")
	for range 2 {
		r.pollUsers()
	}
	old.readToEOF()
	moved.send("PING").want("+PONG\r\n")
}

func TestMetricsUserCanOnlyReadSemaphoresAndGroups(t *testing.T) {
	dir := t.TempDir()
	files := session.PasswordFiles{Default: filepath.Join(dir, "password"), Metrics: filepath.Join(dir, "metrics")}
	writeFile(t, files.Default, "full access")
	writeFile(t, files.Metrics, "sesame")
	r := start(t, withPasswordFiles(t, files))
	r.dial(t).send("AUTH sesame").want(wrongPass)

	for _, cmd := range command.Runnable(r.commands.All()) {
		words := append(strings.Split(cmd.FullName(), "|"), "k", "1", "1")[:max(cmd.Arity(), -cmd.Arity())]
		got := r.login(t, "metrics").do(words...)
		allowed := cmd.Has(command.NoAuth) || cmd.Has(command.NoACL) || cmd.FullName() == "sem.info" || cmd.FullName() == "sem.groups"
		if strings.Contains(got, "NOPERM") == allowed {
			t.Errorf("%s: got %q", cmd.FullName(), got)
		}
	}
}

// A shell passes <(command) as a pipe, on which a second read would block.
func TestPasswordPipeIsReadOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(path, []byte("sesame"), 0) }()
	r := start(t, withPasswordFile(t, path))
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	r.WatchUsers() // returns
	r.dial(t).send("AUTH sesame").want("+OK\r\n")
}
