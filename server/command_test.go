package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/testing/redisd"
)

// ACL rules rely on the arity, key positions and categories that Redis has.
func TestCommandInfoMatchesRedis(t *testing.T) {
	ours, theirs := redis.NewClient(&redis.Options{Addr: start(t).addr}), redis.NewClient(&redis.Options{Addr: redisd.Run(t).Addr})
	defer ours.Close()
	defer theirs.Close()
	describe := func(c *redis.Client, name string) string {
		reply, err := c.Do(t.Context(), "COMMAND", "INFO", name).Slice()
		if err != nil {
			t.Fatal(err)
		}
		if info, ok := reply[0].([]any); ok {
			return fmt.Sprint(info[1], info[3:7])
		}
		return ""
	}
	// GET is not in @string. The arity of QUIT varies between Redis versions.
	exceptions := []string{"get", "quit"}
	for _, permission := range newCommandTable().Permissions() {
		name := permission.Name
		if got, want := describe(ours, name), describe(theirs, name); want != "" && got != want && !slices.Contains(exceptions, name) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestEveryCommandIsComplete(t *testing.T) {
	table := newCommandTable()
	for _, c := range command.Runnable(table.All()) {
		if c.Summary == "" {
			t.Errorf("%s has no summary", c.FullName())
		}
		if found, _, _ := table.Lookup(command.Words(strings.Split(c.FullName(), "|")...)); found != c {
			t.Errorf("%s is not found; it needs a short lower-case name", c.FullName())
		}
		if _, ok := c.Handler.(handler); !ok && c.Handler != nil {
			t.Errorf("%s has a handler of type %T", c.FullName(), c.Handler)
		}
	}
}

func TestSemHelp(t *testing.T) {
	help := start(t).dial(t).do("SEM.HELP")
	for _, want := range []string{"SEM.ACQUIRE key [HOLDER id]", "SEM.NODE SNAPSHOT - ", "SEM.HELP - "} {
		if !strings.Contains(help, "\n+"+want) {
			t.Errorf("SEM.HELP lacks %q", want)
		}
	}
}
