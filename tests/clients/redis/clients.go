package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// folder is this directory, relative to the repository root.
const folder = "tests/clients/redis"

// redisClient is a third-party client under test.
type redisClient struct {
	language string
	name     string
	dir      string // has its code

	// Two lines for [command].
	setup    string // installs and builds the client, and is quick if nothing has changed
	scenario string // runs the steps

	ownSteps []string // follow the steps that all clients have

	optional bool // it runs only with -all or -only
}

// clients lists all clients, in the order of docs/reference/clients.md.
func clients() []redisClient {
	const python = "env PYTHONPATH=python $CACHE/python/env/bin/python -B "

	// These flags speed up the start, and keep warnings off standard output.
	const java = "java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData "

	return []redisClient{
		{
			language: "Go",
			name:     "go-redis",
			dir:      "go/goredis",
			setup:    "go -C go build -o $CACHE/go/ ./goredis",
			scenario: "$CACHE/go/goredis",
		},
		{
			language: "Go",
			name:     "rueidis",
			dir:      "go/rueidis",
			setup:    "go -C go build -o $CACHE/go/ ./rueidis",
			scenario: "$CACHE/go/rueidis",
			optional: true,
		},
		{
			language: "Python",
			name:     "redis-py",
			dir:      "python/redispy",
			setup:    "python/setup",
			scenario: python + "python/redispy/scenario.py",
		},
		{
			language: "Python",
			name:     "redis-py with asyncio",
			dir:      "python/redispyaio",
			setup:    "python/setup",
			scenario: python + "python/redispyaio/scenario.py",
		},
		{
			language: "Node.js",
			name:     "ioredis",
			dir:      "js/ioredis",
			setup:    "js/setup ioredis",
			scenario: "env NODE_PATH=$CACHE/js/ioredis/node_modules node js/ioredis/scenario.js",
		},
		{
			language: "Node.js",
			name:     "node-redis",
			dir:      "js/noderedis",
			setup:    "js/setup noderedis",
			scenario: "env NODE_PATH=$CACHE/js/noderedis/node_modules node js/noderedis/scenario.js",
			optional: true,
		},
		{
			language: "Java",
			name:     "Jedis",
			dir:      "java/jedis",
			setup:    "java/setup jedis",
			scenario: java + "-cp $CACHE/java/jedis/classes:$CACHE/java/jedis/jars/* jedis.JedisScenario",
		},
		{
			language: "Java",
			name:     "Lettuce",
			dir:      "java/lettuce",
			setup:    "java/setup lettuce",
			scenario: java + "-cp $CACHE/java/lettuce/classes:$CACHE/java/lettuce/jars/* lettuce.LettuceScenario",
			optional: true,
		},
		{
			language: "Java",
			name:     "Spring Data Redis",
			dir:      "java/spring",
			setup:    "java/setup spring",
			scenario: java + "-cp $CACHE/java/spring/classes:$CACHE/java/spring/jars/* spring.SpringScenario",
			ownSteps: []string{"output", "sharing", "startup", "slowstart", "outage", "laterelease", "refusal"},
			optional: true,
		},
		{
			language: "Java",
			name:     "Redisson",
			dir:      "java/redisson",
			setup:    "java/setup redisson",
			scenario: java + "-cp $CACHE/java/redisson/classes:$CACHE/java/redisson/jars/* redisson.RedissonScenario",
			optional: true,
		},
		{
			language: "Rust",
			name:     "redis-rs",
			dir:      "rust",
			setup:    "rust/setup",
			scenario: "$CACHE/rust/debug/scenario",
			optional: true,
		},
		{
			language: "C",
			name:     "hiredis",
			dir:      "c",
			setup:    "c/setup",
			scenario: "$CACHE/c/scenario",
			optional: true,
		},
		{
			language: "PHP",
			name:     "phpredis",
			dir:      "php",
			setup:    "$ROOT/tools/install php php-redis",
			scenario: "php php/scenario.php",
			optional: true,
		},
		{
			language: "Shell",
			name:     "redis-cli",
			dir:      "shell/rediscli",
			setup:    "$ROOT/tools/install redis-cli",
			scenario: "shell/rediscli/scenario",
		},
		{
			language: "Shell",
			name:     "redis-benchmark",
			dir:      "shell/redisbenchmark",
			setup:    "$ROOT/tools/install redis-cli redis-benchmark",
			scenario: "shell/redisbenchmark/scenario",
		},
	}
}

func (c redisClient) title() string { return c.language + ": " + c.name }

// setUp installs and builds the client. It passes the terminal on, because tools/install may ask before it calls sudo.
func (c redisClient) setUp(ctx context.Context) error {
	fmt.Fprintln(os.Stderr, "setting up", c.name)
	setup := command(ctx, c.setup)
	setup.Stdin = os.Stdin
	setup.Stdout = os.Stderr
	setup.Stderr = os.Stderr
	if err := setup.Run(); err != nil {
		return fmt.Errorf("set up %s: %w", c.name, err)
	}
	return nil
}

// command returns a command that runs a line of words in this folder, without a shell. $ROOT stands for the
// repository's root, and $CACHE for the directory where the clients are installed.
func command(ctx context.Context, line string) *exec.Cmd {
	root, _ := os.Getwd() // run has checked that it exists and is the root
	variables := strings.NewReplacer("$ROOT", root, "$CACHE", filepath.Join(root, ".cache", "clients"))

	// The line is split first, because the root's path may contain spaces.
	var words []string
	for word := range strings.FieldsSeq(line) {
		words = append(words, variables.Replace(word))
	}
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir = folder
	return cmd
}
