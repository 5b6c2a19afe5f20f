package server

import (
	"strings"
	"testing"
)

const noKey = "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n"

func noCommand(name string) string {
	return "-NOPERM this user has no permissions to run the '" + name + "' command\r\n"
}

func TestNothingIsServedBeforeAuthentication(t *testing.T) {
	c := start(t, withPassword).dial(t)
	for _, cmd := range []string{"PING", "SEM.CREATE k 1", "NOSUCH", "MULTI", "SUBSCRIBE x", "COMMAND", "INFO"} {
		c.send(cmd).want("-NOAUTH Authentication required.\r\n")
	}
	c.send("AUTH wrong").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
	c.send("AUTH other sesame").want("-WRONGPASS invalid username-password pair or user is disabled.\r\n")
	c.send("AUTH a b c").want("-ERR syntax error\r\n")
	c.send("PING").want("-NOAUTH Authentication required.\r\n")
	c.send("AUTH sesame").want("+OK\r\n")
	c.send("PING").want("+PONG\r\n")
	c.send("RESET").want("+RESET\r\n")
	c.send("PING").want("-NOAUTH Authentication required.\r\n")
	c.send("AUTH default sesame").want("+OK\r\n")
	c.send("QUIT").want("+OK\r\n")
	c.readToEOF()
}

func TestPermissions(t *testing.T) {
	_, users := withUsers(t, `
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

func TestPrivilegedOptionsNeedTheirOwnPermission(t *testing.T) {
	_, users := withUsers(t, "user app on >sesame ~* +sem.create +sem.delete\nuser both on >sesame ~* +sem.delete|force +sem.delete")
	r := start(t, users)
	app := r.login(t, "app")
	app.send("SEM.CREATE k 1").want("+OK\r\n")
	app.send("SEM.CREATE other 1 MINTOKEN 5").want(noCommand("sem.create|mintoken"))
	app.send("SEM.DELETE k FORCE").want(noCommand("sem.delete|force"))
	r.login(t, "both").send("SEM.DELETE k FORCE").want(":1\r\n")
	app.send("SEM.CREATE k 1").want("+OK\r\n")
	app.send("SEM.DELETE k").want(":1\r\n")
}

func TestCapacityNeedsCreatePermission(t *testing.T) {
	_, users := withUsers(t, `
user app on >sesame ~* +@write +@transaction -sem.create
user maker on >sesame ~* +sem.create +sem.acquire +sem.reconcile`)
	r := start(t, users)
	app, maker := r.login(t, "app"), r.login(t, "maker")
	app.send("SEM.ACQUIRE k HOLDER a CAPACITY 5").want(noCommand("sem.create"))
	app.send("SEM.ACQUIRE k FRESH WAIT 10 LABEL x capacity 5").want(noCommand("sem.create"))
	app.send("SEM.RECONCILE k CAPACITY 5").want(noCommand("sem.create"))
	app.send("MULTI").want("+OK\r\n")
	app.send("SEM.ACQUIRE k HOLDER a CAPACITY 5").want(noCommand("sem.create"))
	app.send("DISCARD").want("+OK\r\n")
	app.send("SEM.ACQUIRE k HOLDER a").want("-NOSEM no such semaphore\r\n")

	maker.send("SEM.ACQUIRE k HOLDER m CAPACITY 2").want(grantOf("m", 1))
	app.send("SEM.RELEASE k m").want(":1\r\n")
	app.send("SEM.ACQUIRE k HOLDER capacity LABEL capacity").want(grantOf("capacity", 2)) // values, not options
}

func TestHelpAndHealthCheckNeedNoPermission(t *testing.T) {
	_, users := withUsers(t, "user none on >sesame")
	c := start(t, users).login(t, "none")
	for _, command := range []string{"SEM.HELP", "SEM.NODE HELP"} {
		if got := c.do(command); got[0] != '*' {
			t.Errorf("%s: got %q, want the commands", command, got)
		}
	}
	c.send("SEM.PING").want("+PONG\r\n")
	c.send("PING").want(noCommand("ping"))
	c.send("ACL WHOAMI").want(noCommand("acl|whoami"))
	c.send("SEM.NODE LIST").want(noCommand("sem.node|list"))
}

func TestGroupPermissions(t *testing.T) {
	const admin = "user admin on >sesame ~* %G~acme* +@all\n"
	noGroup := func(name string) string {
		return "-NOPERM this user has no permissions to use the group '" + name + "'\r\n"
	}
	path, users := withUsers(t, admin+"user app on >sesame ~* %G~acme* +@write -@dangerous")
	r := start(t, users)
	app, operator := r.login(t, "app"), r.login(t, "admin")
	app.send("SEM.CREATE k 1").want("+OK\r\n")
	app.send("SEM.ACQUIRE k HOLDER a").want("-NOPERM this user must name a GROUP\r\n")
	app.send("SEM.ACQUIRE k HOLDER a GROUP other").want(noGroup("other"))
	app.send("SEM.ACQUIRE k HOLDER a GROUP acme").want(grantOf("a", 1))
	app.send("SEM.PAUSE k 0").want("-NOPERM this user must name a GROUP\r\n")
	app.send("SEM.PAUSE k 0 GROUP other").want(noGroup("other"))
	app.send("SEM.PAUSE k 0 GROUP acme").want(":0\r\n")
	app.send("SEM.GROUP k acme WEIGHT 100").want(noCommand("sem.group"))
	operator.send("SEM.GROUP k other LIMIT 0").want(noGroup("other"))

	app.send("SEM.ACQUIRE k HOLDER b GROUP acme WAIT 60000")
	r.waitFor(t, "k", 1, 1)
	writeFile(t, path, admin+"user app on >sesame ~* %G~other +@write")
	operator.send("ACL LOAD").want("+OK\r\n")
	app.want(noGroup("acme"))
}
