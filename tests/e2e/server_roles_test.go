package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testserver"
)

// abilities lists the commands of each thing that a user might do. KEY stands for a semaphore of that user.
var abilities = map[string][]string{
	// Redis libraries send these when they connect. Valkey GLIDE gives up without INFO.
	"connect":  {"PING", "ECHO x", "SELECT 0", "CLIENT SETNAME x", "CLIENT SETINFO LIB-NAME x", "INFO"},
	"hold":     {"SEM.ACQUIRE KEY GROUP acme", "SEM.RENEW KEY h", "SEM.RELEASE KEY h", "SEM.CANCEL KEY h"},
	"anyGroup": {"SEM.ACQUIRE KEY GROUP globex", "SEM.ACQUIRE KEY"},
	"holdAll":  {"SEM.ACQUIRE foreign GROUP acme", "SEM.RELEASE foreign h"},
	"info":     {"SEM.INFO KEY"},
	"infoAll":  {"SEM.INFO foreign"},
	"groups":   {"SEM.GROUPS KEY"},
	"list":     {"SEM.SCAN 0"},
	"waiters":  {"SEM.WAITERS KEY"},
	"holders":  {"SEM.HOLDERS KEY"},
	"create":   {"SEM.CREATE KEY 1"},
	"pause":    {"SEM.PAUSE KEY 0"},
	"resize":   {"SEM.RESIZE KEY 1", "SEM.GROUP KEY acme LIMIT 1"},
	"nodes":    {"SEM.NODE LIST"},
	"administer": {
		"CLIENT LIST", "CLIENT KILL ID 999999", "CLIENT UNBLOCK 999999", "ACL LOAD", "CONFIG GET maxmemory",
		"SEM.DELETE KEY", "SEM.DELETE KEY FORCE", "SEM.CREATE KEY 1 MINTOKEN 5", "SEM.BACKUP", "SEM.NODE REMOVE nobody",
	},
}

// roles says what each user in the documentation and the examples can do. It must not have any other ability.
var roles = map[string]struct{ key, can string }{
	"acme":     {"llm", "connect hold"},
	"loader":   {"cache-1", "connect hold anyGroup info groups holders waiters list create pause"},
	"billing":  {"billing:db", "connect hold anyGroup info groups holders waiters list create pause"},
	"monitor":  {"jobs", "connect info infoAll groups holders waiters list nodes"},
	"viewer":   {"jobs", "connect info infoAll groups holders waiters list nodes"},
	"metrics":  {"jobs", "info infoAll groups"},
	"ci":       {"jobs", "info infoAll groups holders list create resize"},
	"operator": {"jobs", "everything"},
	"default":  {"jobs", "everything"},
}

// printedRules returns the ACL rules of each user in the documentation and the examples, without the password.
func printedRules(t *testing.T) map[string]string {
	aclLine := regexp.MustCompile("\\buser (\\S+) on (?:[#>]\\S+|nopass) ([^\"'`\n]+)")
	rules := map[string]string{}
	for _, pattern := range []string{"*.md", "*/*.md", "docs/*/*.md", "sdk/*/*.md", "examples/*.*", "examples/*/*.*"} {
		for _, file := range must(filepath.Glob("../../" + pattern)) {
			for _, match := range aclLine.FindAllStringSubmatch(string(must(os.ReadFile(file))), -1) {
				user := match[1]
				if earlier, ok := rules[user]; ok && earlier != match[2] {
					t.Errorf("%s: user %s has the rules %q, but elsewhere %q", file, user, match[2], earlier)
				}
				rules[user] = match[2]
			}
		}
	}
	return rules
}

func TestServerGivesPrintedUsersOnlyTheirRoles(t *testing.T) {
	t.Parallel()
	var users strings.Builder
	for user, rules := range printedRules(t) {
		if _, ok := roles[user]; !ok {
			t.Errorf("user %s is not tested; add it to roles", user)
		}
		fmt.Fprintf(&users, "user %s on >secret %s\n", user, rules)
	}
	n := testserver.Start(t, "--acl-file", tempFile(t, users.String()))

	for user, role := range roles {
		c := n.Dial()
		c.Want("OK", "AUTH", user, "secret")
		for ability, commands := range abilities {
			want := role.can == "everything" || slices.Contains(strings.Fields(role.can), ability)
			for _, line := range commands {
				var args []any
				for word := range strings.FieldsSeq(strings.ReplaceAll(line, "KEY", role.key)) {
					args = append(args, word)
				}

				reply := fmt.Sprint(c.Do(args...))
				if allowed := !strings.Contains(reply, "NOPERM"); allowed != want {
					t.Errorf("user %s, %s: allowed is %v, want %v: %.80q", user, line, allowed, want, reply)
				}
			}
		}
	}
}

func TestRolesCannotReachHoldersOfOtherGroups(t *testing.T) {
	t.Parallel()
	users := filepath.Join(t.TempDir(), "users.acl")
	writeFile(t, users, "user default on nopass ~* +@all\nuser acme on >secret ~* %G~acme %G~acme:* +@all\n")
	server := testserver.Start(t, "--acl-file", users)
	admin := server.Dial()
	acme := server.Dial()
	acme.Want("OK", "AUTH", "acme", "secret")

	admin.Want("OK", "SEM.CREATE", "k", 3, "LEASE", 600_000)
	other := admin.Acquire("k", "HOLDER", "other", "GROUP", "globex")
	admin.Acquire("k", "HOLDER", "plain")
	own := acme.Acquire("k", "HOLDER", "own", "GROUP", "acme:batch")
	server.Dial().MustSend("SEM.ACQUIRE", "k", "HOLDER", "waiter", "GROUP", "globex", "WAIT", 60_000)
	admin.AwaitWaiters("k", 1)

	acme.Want(0, "SEM.RELEASE", "k", "other")
	acme.Want(0, "SEM.RELEASE", "k", "other", "TOKEN", other.Token, "FORCE")
	acme.Want(0, "SEM.RELEASE", "k", "plain")
	acme.Want(0, "SEM.RENEW", "k", "other", "LEASE", 1)
	acme.Want(0, "SEM.CHECK", "k", "other", other.Token)
	acme.Want(0, "SEM.CANCEL", "k", "waiter")
	acme.Want(0, "SEM.POSITION", "k", "waiter")
	for _, holder := range []string{"other", "waiter"} {
		acme.MustSend("SEM.ACQUIRE", "k", "HOLDER", holder, "GROUP", "acme", "FRESH", "WAIT", 60_000)
		acme.WantError("CONFLICT")
	}
	acme.MustSend("SEM.DELETE", "k", "FORCE")
	acme.WantError("NOPERM")
	admin.Want(1, "SEM.CHECK", "k", "other", other.Token)
	admin.Want(1, "SEM.POSITION", "k", "waiter")

	acme.Want(1, "SEM.CHECK", "k", "own", own.Token)
	acme.Want(600_000, "SEM.RENEW", "k", "own")
	acme.Want(1, "SEM.RELEASE", "k", "own")
}
