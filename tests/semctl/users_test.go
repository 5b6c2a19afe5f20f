package semctl

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

const usersExample = examples + "/users.acl"

// by is semctl as a user whose password is his name.
func (s *server) by(user string, args ...string) outcome {
	s.t.Helper()
	c := s.command(append([]string{"--user", user}, args...)...)
	c.Env = append(c.Env, "SEMCTL_PASSWORD="+user)
	return finish(s.t, c)
}

// redisCLI is redis-cli as a user whose password is his name.
func (s *server) redisCLI(user string, args ...string) string {
	s.t.Helper()
	host, port, _ := strings.Cut(s.Addr, ":")
	login := []string{"-h", host, "-p", port, "--user", user, "--pass", user, "--no-auth-warning"}
	out, err := exec.CommandContext(s.t.Context(), "redis-cli", append(login, args...)...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("redis-cli: %v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestTheDocumentShowsTheUsersAsTheyAre(t *testing.T) {
	const document = "../../docs/security.md"
	shown, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	users, err := os.ReadFile(usersExample)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(shown), "```\n"+string(users)+"```\n") {
		t.Errorf("%s does not show %s as it is", document, usersExample)
	}
}

func TestUsersOfTheExampleDoTheirWork(t *testing.T) {
	t.Parallel()
	s := start(t, "--acl-file", usersExample)
	if got := s.redisCLI("operator", "SEM.CREATE", "other", "1"); got != "OK" {
		t.Fatalf("the operator creates: got %q, want OK", got)
	}
	const denied = "NOPERM this user has no permissions to "
	for _, c := range []struct {
		user, args string
		status     int
		says       string
	}{
		{"loader", "run --sem cache-1 --capacity 2 -- echo working", 0, "working"},
		{"loader", "run --sem other -- echo working", 1, denied + "access one of the keys"},
		{"loader", "list --json", 0, `"cache-1"`},
		{"loader", "holders cache-1", 0, "nobody holds"},
		{"loader", "resize cache-1 5", 1, denied + "run the 'sem.resize' command"},
		{"loader", "delete cache-1 --yes", 1, denied + "run the 'sem.delete' command"},
		{"monitor", "list --json", 0, `"other"`},
		{"monitor", "node list", 0, "leader"},
		{"monitor", "create more 1", 1, denied + "run the 'sem.create' command"},
		{"monitor", "acquire other", 1, denied + "run the 'sem.acquire' command"},
		{"operator", "resize cache-1 5", 0, ""},
		{"operator", "bench --requests 100 --warmup 0s --clients 2", 0, ""},
		{"operator", "delete cache-1 --yes", 0, ""},
	} {
		o := s.by(c.user, strings.Fields(c.args)...)
		if o.status != c.status || !strings.Contains(o.stdout+o.stderr, c.says) {
			t.Errorf("%s: %s: got status %d, %q, %q, want %d and %q", c.user, c.args, o.status, o.stdout, o.stderr, c.status, c.says)
		}
		if c.user == "loader" && strings.Contains(o.stdout, "other") {
			t.Errorf("%s: got %q, want no semaphore that the user may not read", c.args, o.stdout)
		}
	}
	if got := s.redisCLI("loader", "SEM.INFO", "other"); !strings.HasPrefix(got, denied) {
		t.Errorf("got %q, want %s…", got, denied)
	}
	if o := finish(t, s.command("--user", "loader", "list")); o.status != 64 || !strings.Contains(o.stderr, "--user needs a password") {
		t.Errorf("without a password: got status %d and %q, want 64", o.status, o.stderr)
	}
}

func TestRunNeedsFourRights(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.acl")
	const users = "user default on nopass ~* +@all\nuser least on >least ~loader +sem.acquire +sem.release +sem.renew +sem.cancel\n"
	if err := os.WriteFile(file, []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	s := start(t, "--acl-file", file)
	s.do("SEM.ACQUIRE", "loader", "CAPACITY", 1, "HOLDER", "other", "LEASE", 3000)

	o := s.by("least", "run", "--sem", "loader", "--", "echo", "working")

	if o.status != 0 || o.stdout != "working\n" || o.stderr != "" {
		t.Errorf("got status %d, %q and %q, want 0 and the command's word alone", o.status, o.stdout, o.stderr)
	}
	// Who waits asks for signs of life every second. What it may not do it tries once on each of its connections' sides.
	denied, _ := s.do("ACL", "LOG").([]any)
	for _, d := range denied {
		if fields := d.([]any); fields[1].(int64) > 2 {
			t.Errorf("denied again and again: %v", fields)
		}
	}
}

func TestAChangedFileOfUsersIsTakenUp(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.acl")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("user operator on >operator ~* +@all\n")
	s := start(t, "--acl-file", file)
	if got := s.redisCLI("operator", "ACL", "WHOAMI"); got != "operator" {
		t.Fatalf("got %q, want operator", got)
	}
	write("user operator on >operator ~* +@all\nuser late on >late ~* +@read\n")
	testutil.Until(t, "the new user may log in", func() bool { return s.by("late", "list").status == 0 })
	write("user operator on >operator +nosuch\n")
	if got := s.redisCLI("operator", "ACL", "LOAD"); !strings.HasPrefix(got, "ERR "+file+":1: user 'operator': '+nosuch'") {
		t.Errorf("got %q, want the fault with its line", got)
	}
	if o := s.by("late", "list"); o.status != 0 {
		t.Errorf("after a broken file: got status %d, want the former users: %s", o.status, o.stderr)
	}
}
