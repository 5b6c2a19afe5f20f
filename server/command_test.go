package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/internal/testing/redisd"
)

// ACL rules and cluster clients rely on the arity, key positions and categories that Redis has.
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
	// GET is not in @string. The arity of the others varies between Redis versions.
	exceptions := []string{"get", "quit", "command|getkeys"}
	for name := range newCommandTable().byName {
		if got, want := describe(ours, name), describe(theirs, name); want != "" && got != want && !slices.Contains(exceptions, name) {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestEveryCommandIsComplete(t *testing.T) {
	for name, c := range newCommandTable().byName {
		if c.summary == "" || c.name != strings.ToLower(c.name) || len(c.name) >= maxKeywordBytes {
			t.Errorf("%s: want a summary and a short lower-case name", name)
		}
		if c.subcommands == nil && (c.parse == nil) == (c.handle == nil) {
			t.Errorf("%s: want either a parser or a handler", name)
		}
		if c.privileged != nil && !slices.Contains(c.options, c.privileged.option) {
			t.Errorf("%s: %s is missing from the usage", name, c.privileged.option)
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
