package server

import (
	"bufio"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/testutil"
)

// usersFrom gives a server the users of a file.
func usersFrom(t testing.TB, path string) func(*Config) {
	t.Helper()
	users, err := OpenUsers(path)
	if err != nil {
		t.Fatal(err)
	}
	return func(c *Config) { c.Users = users }
}

// people gives a server these users, and returns their file.
func people(t testing.TB, text string) (string, func(*Config)) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "users.acl")
	write(t, path, text)
	return path, usersFrom(t, path)
}

func write(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

const noKey = "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n"

func noCommand(name string) string {
	return "-NOPERM this user has no permissions to run the '" + name + "' command\r\n"
}

// Operators go by these: who may read changes nothing, and what reaches beyond the keys of a user is dangerous.
func TestCategoriesHoldWhatAnOperatorExpects(t *testing.T) {
	table := newTable()
	for category, want := range map[string]string{
		"@read":  "sem.position sem.check sem.info sem.holders sem.waiters sem.scan get",
		"@write": "sem.create sem.acquire sem.release sem.renew sem.cancel sem.reconcile sem.resize sem.delete",
		"@admin": "sem.create|mintoken sem.delete|force sem.node|list sem.node|add sem.node|remove sem.node|transfer sem.node|snapshot " +
			"client|list client|kill client|unblock client|no-evict client|pause client|unpause " +
			"config|get config|set config|resetstat config|rewrite " +
			"acl|list acl|users acl|getuser acl|load acl|dryrun acl|log acl|setuser acl|deluser acl|save monitor role",
		"@semaphore": "sem.create sem.create|mintoken sem.acquire sem.release sem.renew sem.cancel sem.position sem.check sem.reconcile sem.resize " +
			"sem.info sem.holders sem.waiters sem.scan sem.delete sem.delete|force " +
			"sem.node sem.node|list sem.node|add sem.node|remove sem.node|transfer sem.node|snapshot sem.node|help sem.help",
	} {
		var names []string
		for _, r := range table.rights {
			if slices.Contains(r.Categories, category) {
				names = append(names, r.Name)
			}
			if slices.Contains(r.Categories, "@admin") && !slices.Contains(r.Categories, "@dangerous") {
				t.Errorf("%s is of @admin and not of @dangerous", r.Name)
			}
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: got %s, want %s", category, got, want)
		}
	}
}

// login connects as a user whose password is "sesame".
func (r *rig) login(t testing.TB, user string) *client {
	t.Helper()
	return r.dial(t).send("AUTH", user, "sesame").want("+OK\r\n")
}

func TestUsersDoWhatTheyMay(t *testing.T) {
	_, users := people(t, `
user app on >sesame ~cache-* +@write +sem.info
user reader on >sesame %R~cache-* %R~job-? +@read
user operator on >sesame ~* &* +@all
`)
	r := start(t, users)
	operator, app, reader := r.login(t, "operator"), r.login(t, "app"), r.login(t, "reader")
	for _, k := range []string{"cache-1", "cache-2", "job-1", "job-22", "other"} {
		operator.send("SEM.CREATE", k, "1").want("+OK\r\n")
	}

	app.send("SEM.ACQUIRE cache-1 HOLDER a").want(grantOf("a", 1))
	app.send("SEM.ACQUIRE other HOLDER a CAPACITY 1").want(noKey)
	app.send("SEM.HOLDERS cache-1").want(noCommand("sem.holders"))
	app.send("SEM.SCAN 0").want(noCommand("sem.scan"))
	app.send("SEM.NODE LIST").want(noCommand("sem.node|list"))
	app.send("SEM.DELETE cache-1 force").want(noCommand("sem.delete|force"))
	app.send("SEM.CREATE cache-3 1 LEASE 1000 MinToken 5").want(noCommand("sem.create|mintoken"))
	app.send("SEM.CREATE mintoken 1").want(noKey)
	app.send("MULTI").want(noCommand("multi"))

	reader.send("SEM.SCAN 0").want("*2\r\n$1\r\n0\r\n*3\r\n$7\r\ncache-1\r\n$7\r\ncache-2\r\n$5\r\njob-1\r\n")
	reader.send("SEM.SCAN 0 MATCH *-2*").want("*2\r\n$1\r\n0\r\n*1\r\n$7\r\ncache-2\r\n")
	reader.send("SEM.HOLDERS other").want(noKey)
	reader.send("SEM.RELEASE cache-1 a").want(noCommand("sem.release"))
	if got := reader.do("SEM.HOLDERS cache-1"); !strings.HasPrefix(got, "*2\r\n$1\r\n0\r\n*1\r\n") {
		t.Errorf("got %q, want one holder", got)
	}

	operator.send("SEM.DELETE cache-1 FORCE").want(":1\r\n")
	r.dial(t).send("PING").want("-NOAUTH Authentication required.\r\n") // default is not in the file
}

// What they do reaches beyond the keys of a user, whose rules may name the command itself.
func TestWhoMayUseACommandMayNotForThatReasonUseItsOptions(t *testing.T) {
	_, users := people(t, "user app on >sesame ~* +sem.create +sem.delete\nuser both on >sesame ~* +sem.delete|force +sem.delete")
	r := start(t, users)
	app := r.login(t, "app")
	app.send("SEM.CREATE k 1").want("+OK\r\n")
	app.send("SEM.CREATE other 1 MINTOKEN 5").want(noCommand("sem.create|mintoken"))
	app.send("SEM.DELETE k FORCE").want(noCommand("sem.delete|force"))
	r.login(t, "both").send("SEM.DELETE k FORCE").want(":1\r\n")
	app.send("SEM.CREATE k 1").want("+OK\r\n")
	app.send("SEM.DELETE k").want(":1\r\n")
}

func TestALaterRequestIsJudgedByTheNewRules(t *testing.T) {
	path, users := people(t, "user default on nopass ~* +@all\nuser app on >sesame ~* +@all")
	r := start(t, users)
	holder, app := r.dial(t), r.login(t, "app")
	holder.send("SEM.CREATE k 1").want("+OK\r\n")
	holder.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	app.send("SEM.ACQUIRE k HOLDER b WAIT 60000").send("SEM.RELEASE k b").send("SEM.INFO other")
	r.waits(t, "k", 1, 1)
	queuing := r.login(t, "app").send("MULTI").want("+OK\r\n")
	queuing.send("SEM.RELEASE k a").want("+QUEUED\r\n").send("PING").want("+QUEUED\r\n")

	write(t, path, "user default on nopass ~* +@all\nuser app on >sesame ~other +@all -sem.release")
	holder.send("ACL LOAD").want("+OK\r\n")
	queuing.send("EXEC").want("*2\r\n" + noCommand("sem.release") + "+PONG\r\n")
	holder.send("SEM.RELEASE k a").want(":1\r\n")

	app.want(noKey)
	app.want(noCommand("sem.release"))
	app.want("-NOSEM no such semaphore\r\n")
	app.send("SEM.INFO k").want(noKey)
}

// A right that is taken away is not used any more, however long ago that was begun.
func TestWhoMayNotStandInLineAnyMoreLeavesIt(t *testing.T) {
	const operator = "user default on nopass ~* +@all\n"
	path, users := people(t, operator+"user key on >sesame ~* +@all\nuser command on >sesame ~* +@all\nuser same on >sesame ~* +@all")
	r := start(t, users)
	holder := r.dial(t)
	holder.send("SEM.CREATE k 1").want("+OK\r\n")
	holder.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	waiting := map[string]*client{}
	for i, name := range []string{"key", "command", "same"} {
		waiting[name] = r.login(t, name).send("SEM.ACQUIRE k HOLDER " + name + " WAIT 60000")
		r.waits(t, "k", 1, i+1)
	}

	write(t, path, operator+"user key on >sesame ~other +@all\nuser command on >sesame ~* +@all -sem.acquire\nuser same on >sesame ~k +@write")
	holder.send("ACL LOAD").want("+OK\r\n")

	waiting["key"].want(noKey).send("PING").want("+PONG\r\n")
	waiting["command"].want(noCommand("sem.acquire")).send("PING").want("+PONG\r\n")
	r.waits(t, "k", 1, 1)
	holder.send("SEM.RELEASE k a").want(":1\r\n")
	waiting["same"].want(grantOf("same", 2))
}

func TestWhoCouldNotLogInAnyMoreIsDisconnected(t *testing.T) {
	const rights = " ~* &* +@all\n"
	before := "user default on nopass" + rights + "user off on >sesame" + rights + "user gone on >sesame" + rights +
		"user changed on >sesame" + rights + "user rotated on >sesame" + rights + "user same on >sesame" + rights + "user free on nopass" + rights
	path, users := people(t, before)
	r := start(t, users)
	stranger, admin := r.dial(t).send("PING").want("+PONG\r\n"), r.login(t, "same")
	clients := map[string]*client{}
	for _, u := range r.Server.users.current.Load().All {
		if u.Name != "default" {
			clients[u.Name] = r.login(t, u.Name)
		}
	}
	admin.send("SEM.CREATE k 1").want("+OK\r\n")
	admin.send("SEM.ACQUIRE k HOLDER a").want(grantOf("a", 1))
	clients["gone"].send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waits(t, "k", 1, 1)

	write(t, path, "user default on >sesame"+rights+"user off off >sesame"+rights+"user changed on >other"+rights+
		"user rotated on >sesame >next"+rights+"user same on >sesame"+rights+"user free on >other"+rights)
	admin.send("ACL LOAD").want("+OK\r\n")

	for _, name := range []string{"off", "gone", "changed", "free"} {
		if said := clients[name].ended(); said != "" {
			t.Errorf("%s was told %q, want nothing", name, said)
		}
	}
	stranger.ended()
	r.waits(t, "k", 1, 0)
	for _, name := range []string{"rotated", "same"} {
		clients[name].send("ACL WHOAMI").want(fmt.Sprintf("$%d\r\n%s\r\n", len(name), name))
	}

	write(t, path, before+"user last on >x"+rights)
	newcomer := r.dial(t).send("PING").want("-NOAUTH Authentication required.\r\n")
	admin.send("ACL LOAD").want("+OK\r\n")
	newcomer.send("PING").want("+PONG\r\n") // default needs no password any more

	write(t, path, "user default on nopass"+rights)
	admin.send("ACL LOAD").want("+OK\r\n") // whoever loads is answered, and goes last
	admin.ended()
}

// A stranger could connect beforehand, and be let in when the user default needs no password any more.
func TestProtectedModeHoldsWhenUsersChange(t *testing.T) {
	path, users := people(t, "user app on >sesame ~* +@all")
	r := fromAfar(t, users)
	stranger := r.dial(t).send("PING").want("-NOAUTH Authentication required.\r\n")
	app, admin := r.login(t, "app"), r.login(t, "app")

	write(t, path, "user default on nopass ~* +@all\nuser app on >sesame ~* +@all")
	admin.send("ACL LOAD").want("+OK\r\n")

	for _, c := range []*client{stranger, app, admin} {
		if said := c.ended(); said != "" {
			t.Errorf("got %q, want nothing", said)
		}
	}
}

func TestABrokenFileChangesNothing(t *testing.T) {
	path, users := people(t, "user default on nopass ~* &* +@all")
	var log testutil.LogBuffer
	r := start(t, users, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c := r.dial(t)
	write(t, path, "user default off\nuser x +nosuch")
	c.send("ACL LOAD").want("-ERR " + path + ":2: user 'x': '+nosuch': there is no such command or category. Nothing was changed\r\n")
	for range 5 {
		r.lookAtUsers()
	}
	if got := log.Count("users not reloaded"); got != 1 {
		t.Errorf("%d complaints, want 1: %s", got, log.String())
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		r.lookAtUsers()
	}
	if got := log.Count("users not reloaded"); got != 2 {
		t.Errorf("%d complaints, want one more: %s", got, log.String())
	}
	c.send("PING").want("+PONG\r\n")
}

// A file that is being written is cut short, which may be a file without some of the users.
func TestAFileIsTakenUpWhenItStaysAsItIs(t *testing.T) {
	path, users := people(t, "user default on nopass ~* &* +@all")
	r := start(t, users)
	c := r.dial(t)
	for _, text := range []string{"", "user", "user default on", "user default on nopass +pin"} {
		write(t, path, text)
		r.lookAtUsers()
		c.send("PING").want("+PONG\r\n")
	}
	write(t, path, "user default on nopass +ping")
	r.lookAtUsers()
	c.send("ECHO x").want("$1\r\nx\r\n")
	r.lookAtUsers()
	c.send("ECHO x").want(noCommand("echo"))
	c.send("PING").want("+PONG\r\n")
}

func TestWithoutAFileThereIsNothingToLoad(t *testing.T) {
	r := start(t)
	r.dial(t).send("ACL LOAD").want("-ERR there is no file of users to load: start the server with --acl-file. Nothing was changed\r\n")
	r.WatchUsers() // returns
}

func TestGuessesAreLoggedNowAndThen(t *testing.T) {
	var log testutil.LogBuffer
	r := start(t, secret, func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c := r.dial(t)
	for range 100 {
		c.send("AUTH sesam").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
		c.send("AUTH opensesame x").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
	}
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, `msg="login refused" client=`+c.LocalAddr().String()+" user=default") {
		t.Errorf("got %s, want one line that names client and user", got)
	}
	if n := value(r.metrics.refusals.WithLabelValues("WRONGPASS")); n != 200 {
		t.Errorf("%v guesses counted, want 200", n)
	}
	r.guesses.logged = time.Now().Add(-guessesEvery)
	c.do("AUTH opensesame x")
	if got := log.String(); !strings.Contains(got, "user=(unknown) others_since_the_last_such_line=199") || strings.Contains(got, "opensesame") {
		t.Errorf("got %s, want a second line with the number of the others, and no name that nobody has", got)
	}
}

// Whoever gives his connection back to a pool by RESET may take his time until the next login.
func TestThereIsTimeToLogInAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(newFake(), testConfig(secret))
		here, there := net.Pipe()
		go s.ServeConn(there)
		c := &client{Conn: here, t: t, r: bufio.NewReader(here)}
		c.send("AUTH sesame").want("+OK\r\n")
		time.Sleep(time.Hour)
		c.send("RESET").want("+RESET\r\n")
		time.Sleep(29 * time.Second)
		c.send("RESET").want("+RESET\r\n") // which does not prolong it
		c.send("PING").want("-NOAUTH Authentication required.\r\n")
		time.Sleep(2 * time.Second)
		c.ended()
	})
}
