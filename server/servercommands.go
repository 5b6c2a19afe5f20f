package server

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/glob"
	"github.com/semserver/semserver/semaphore"
)

const (
	// redisVersion is the Redis that clients may take us for when they decide what to send.
	redisVersion = "7.4.0"
	// databases is how many numbers SELECT accepts: there is one set of semaphores, and who believes in
	// another should be told.
	databases = 1
)

// serverCommands describes the commands about the server, as far as clients send them by themselves.
func serverCommands() []*command {
	all := []*command{
		{name: "command", also: "@connection", run: runCommand, subs: commandCommands(), summary: "Describes every command."},
		{name: "config", summary: "Shows the configuration.", flags: flagAdmin, subs: []*command{
			{name: "get", usage: "pattern…", run: runConfigGet, summary: "Shows parameters that clients ask for."},
			{name: "set", usage: "parameter value [more…]", run: runConfigSet, summary: "Refused: flags, environment and file configure this server."},
			{name: "resetstat", run: refuseAs("CONFIG RESETSTAT is not supported: counters only grow"), summary: "Refused: counters only grow."},
			{name: "rewrite", run: refuseAs("CONFIG REWRITE is not supported: this server does not write its configuration"), summary: "Refused: the configuration is not written."},
		}},
		{name: "acl", summary: "Shows the users and what they may do.", subs: aclCommands()},
		{name: "info", also: "@dangerous", usage: "[section…]", run: runInfo, summary: "Figures of this server."},
		{name: "monitor", flags: flagAdmin, summary: "Refused: what clients say is theirs.",
			run: refuseAs("MONITOR is not supported: SEM.HOLDERS, SEM.WAITERS and CLIENT LIST show what clients do")},
		{name: "time", flags: flagFast, run: runTime, summary: "Returns the time of day: seconds since 1970, and microseconds."},
		{name: "role", also: "@admin @dangerous", flags: flagFast, run: runRole, summary: "Returns the role: every node takes every command."},
		{name: "get", usage: "key", flags: flagReadonly | flagFast, keyed: true, run: runGet, summary: "Returns null: no key holds a string. Some clients ask for one when they connect."},
		{name: "readonly", also: "@connection", flags: flagFast, run: runOK, summary: "Accepted; it makes no difference."},
		{name: "readwrite", also: "@connection", flags: flagFast, run: runOK, summary: "Accepted; it makes no difference."},
		{name: "asking", also: "@connection", flags: flagFast, run: runOK, summary: "Accepted; it makes no difference."},
		{name: "cluster", summary: "Shows the nodes as a Redis Cluster of one shard, with --cluster-commands yes; else refused.", subs: clusterCommands()},
	}
	for _, c := range all {
		c.group = "server"
	}
	return all
}

func runOK(c *conn, _ [][]byte) error {
	c.out.ok()
	return nil
}

// refuseAs makes a command that is always refused.
func refuseAs(message string) func(*conn, [][]byte) error {
	why := refusal(message)
	return func(c *conn, _ [][]byte) error {
		c.refuse(why)
		return nil
	}
}

func runGet(c *conn, _ [][]byte) error {
	c.out.null()
	return nil
}

func runRole(c *conn, _ [][]byte) error {
	c.out.array(3)
	c.out.bulk("master")
	c.out.number(0)
	c.out.array(0)
	return nil
}

func runTime(c *conn, _ [][]byte) error {
	now := time.Now()
	c.out.array(2)
	c.out.bulk(strconv.FormatInt(now.Unix(), 10))
	c.out.bulk(strconv.Itoa(now.Nanosecond() / 1000))
	return nil
}

// parameters are what CONFIG GET can show: what clients ask for when they connect.
func (s *Server) parameters() []Field {
	seconds := func(d time.Duration) string { return strconv.Itoa(int(d / time.Second)) }
	return []Field{
		{"appendonly", "no"},
		{"databases", strconv.Itoa(databases)},
		{"maxclients", strconv.Itoa(s.cfg.MaxClients)},
		{"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"},
		{"proto-max-bulk-len", strconv.Itoa(maxCommandBytes)},
		{"replica-read-only", "no"},
		{"save", ""},
		{"slave-read-only", "no"},
		{"timeout", seconds(s.cfg.IdleTimeout)},
	}
}

// runConfigGet answers each parameter once, however many patterns it matches.
func runConfigGet(c *conn, args [][]byte) error {
	wanted := map[string]bool{}
	for _, a := range args[2:] {
		if len(a) > glob.MaxPattern {
			c.refuse(errLongPattern)
			return nil
		}
		pattern := glob.Compile(strings.ToLower(string(a)))
		for _, p := range c.server.parameters() {
			if pattern.Match(p.Name) {
				wanted[p.Name] = true
			}
		}
	}
	c.out.mapping(len(wanted))
	for _, p := range c.server.parameters() {
		if wanted[p.Name] {
			c.out.bulk(p.Name)
			c.out.bulk(p.Value)
		}
	}
	return nil
}

// runConfigSet refuses in Redis's words: there are parameters that clients may see, and none that they may set.
func runConfigSet(c *conn, args [][]byte) error {
	if len(args)%2 != 0 {
		c.refuse(errSyntax)
		return nil
	}
	for i := 2; i < len(args); i += 2 {
		name := strings.ToLower(string(args[i]))
		if !slices.ContainsFunc(c.server.parameters(), func(f Field) bool { return f.Name == name }) {
			c.refuse(semaphore.Errorf(semaphore.CodeInvalid, "Unknown option or number of arguments for CONFIG SET - '%s'", asWritten(args[i])))
			return nil
		}
	}
	c.refuse(semaphore.Errorf(semaphore.CodeInvalid, "CONFIG SET failed (possibly related to argument '%s') - can't set immutable config", asWritten(args[2])))
	return nil
}
