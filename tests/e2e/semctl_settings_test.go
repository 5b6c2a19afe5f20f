package e2e

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// applyFile starts "semctl apply" with a file on stdin.
func applyFile(t *testing.T, addr, file string) *shellCommand {
	p := command(t, addr, "semctl apply -f -")
	p.Stdin = strings.NewReader(file)
	return p.start()
}

// TestSemctlMoveFromRedisModeToACluster runs the script in the documentation.
func TestSemctlMoveFromRedisModeToACluster(t *testing.T) {
	t.Parallel()
	page := must(os.ReadFile("../../docs/guides/redis.md"))
	_, page, _ = bytes.Cut(page, []byte("## Move to cluster mode"))
	script := regexp.MustCompile("(?s)```sh\n( *set -e.*?)```").FindSubmatch(page)[1]

	old := startJobServerOnRedis(t)
	cluster := jobServerConfig().StartCluster(t, 3)
	balancer := startRelay(t, cluster.Addrs()...)

	semctlOutput(t, old.Addr, "create jobs 1 --lease 1m --max-lease 1h --quarantine 5s --max-waiters 9 --rate 950/1m --rate-burst 50 --budget 2000/1h")
	redisMode := old.Dial()
	redisMode.Want("OK", "SEM.CREATE", "ahead \xff", 2, "MINTOKEN", time.Now().AddDate(10, 0, 0).UnixMicro())
	highest := redisMode.Acquire("ahead \xff", "HOLDER", "h")
	redisMode.MustDo("SEM.RELEASE", "ahead \xff", "h")
	redisMode.Acquire("implicit", "HOLDER", "h", "CAPACITY", 3)
	redisMode.MustDo("SEM.RELEASE", "implicit", "h")
	redisMode.Acquire("jobs", "HOLDER", "h", "LEASE", time.Hour.Milliseconds())
	deleted := redisMode.Acquire("deleted", "CAPACITY", 1)
	redisMode.Want(int64(1), "SEM.DELETE", "deleted", "FORCE")

	move := command(t, "", `env OLD="$1" NEW="$2" sh -c "$0"`, string(script), old.Addr, balancer.Addr).start()
	move.awaitOutput("jobs is not drained")
	if got := semctlOutput(t, balancer.Addr, "list"); got != "no semaphores\n" {
		t.Fatalf("the cluster has semaphores while a permit is held in Redis:\n%s", got)
	}
	redisMode.Want(int64(1), "SEM.RELEASE", "jobs", "h")
	move.wantExit(0).awaitOutput("3 created")

	// The cluster has all but the semaphore whose capacity comes from clients.
	redisMode.Want(int64(1), "SEM.DELETE", "implicit")
	const export = "export --no-min-token"
	if got, want := semctlOutput(t, balancer.Addr, export), semctlOutput(t, old.Addr, export); got != want {
		t.Errorf("the cluster has:\n%s\nRedis has:\n%s", got, want)
	}

	// Any one entry covers the tokens that Redis's clock has given to a semaphore that is gone.
	file := string(must(os.ReadFile(filepath.Join(move.Dir, "semaphores.yaml"))))
	floors := regexp.MustCompile(`min-token: (\d+)`).FindAllStringSubmatch(file, -1)
	if len(floors) != 3 {
		t.Errorf("got %d floors, want one for each of 3 semaphores:\n%s", len(floors), file)
	}
	for _, match := range floors {
		if floor := must(strconv.ParseInt(match[1], 10, 64)); floor < deleted.Token {
			t.Errorf("the floor %d is below the token %d of a deleted semaphore:\n%s", floor, deleted.Token, file)
		}
	}
	applyFile(t, balancer.Addr, file).wantExit(0).awaitOutput(`\Asemctl: 0 created, 0 updated, 3 unchanged\n\z`)

	// The floor outlasts the semaphore that has brought it, and the leader.
	cluster.Leader().Dial().Want(int64(1), "SEM.DELETE", "ahead \xff")
	cluster.Leader().Kill()
	c := cluster.Leader().Dial()
	for _, name := range []string{"ahead \xff", "jobs", "implicit", "deleted"} {
		if got := c.Acquire(name, "CAPACITY", 3).Token; got <= highest.Token {
			t.Errorf("%q has the token %d in the cluster, after %d in Redis", name, got, highest.Token)
		}
	}
}

func TestSemctlApplyInRedisMode(t *testing.T) {
	t.Parallel()
	s := startJobServerOnRedis(t)
	const first = "semaphores:\n  - name: a\n    capacity: 1\n"
	for unsupported, want := range map[string]string{
		"  - {name: b, capacity: 100001}":                                   `line 4: semaphore "b": .*100000 in Redis mode`,
		"  - {name: b, capacity: 1, group-limit: 1}":                        `line 4: .*GROUPLIMIT is only available in cluster mode`,
		"  - name: b\n    capacity: 1\n    groups: [{name: g, limit: 1}]\n": `line 6: .*SEM.GROUP is only available in cluster mode`,
	} {
		applyFile(t, s.Addr, first+unsupported).wantExit(1).awaitOutput(want + ".*nothing was changed")
	}
	if got := semctlOutput(t, s.Addr, "list"); got != "no semaphores\n" {
		t.Fatalf("a rejected file has created:\n%s", got)
	}

	const settings = "    lease: 1s\n    max-lease: 2s\n    max-hold: 3s\n    quarantine: 4s\n    idle: 5h\n" +
		"    max-waiters: 6\n    rate: 7/1s\n    budget: 8/1s\n"
	for _, file := range []string{first, first + settings, first} {
		applyFile(t, s.Addr, file).wantExit(0)
		if got := semctlOutput(t, s.Addr, "export --no-min-token"); got != file {
			t.Errorf("applied:\n%s\nexported:\n%s", file, got)
		}
	}
}

func TestSemctlApplyThatStopsHalfwayPrintsWhatItHasChanged(t *testing.T) {
	t.Parallel()
	s := startJobServer(t, "--max-semaphores", "1")
	const file = "semaphores:\n- {name: b, capacity: 1}\n- {name: jobs, capacity: 5}"

	applyFile(t, s.Addr, file).wantExit(1).awaitOutput(`\Aupdate jobs\n  capacity: 1 -> 5\n` +
		`semctl: stdin: line 2: semaphore "b": ERR .*--max-semaphores is 1; .*; only the printed changes were made; fix the cause and apply`)
}

func TestSemctlResizeGlobUnderLoad(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cluster", "redis"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			config := jobServerConfig("--default-idle", "2s")
			if mode == "redis" {
				config.Redis = redisd.Run(t).URL()
			}
			testResizeGlobUnderLoad(t, config.Start(t).Addr)
		})
	}
}

func testResizeGlobUnderLoad(t *testing.T, addr string) {
	const count = 5000
	name := func(i int) string { return fmt.Sprint("api:", i) }
	c := newClient(t, client.Config{Addrs: []string{addr}, Logger: slog.New(slog.DiscardHandler)})
	forEach := func(f func(i int) error) {
		t.Helper()
		var calls errgroup.Group
		calls.SetLimit(100)
		for i := range count {
			calls.Go(func() error { return f(i) })
		}
		noError(t, calls.Wait())
	}

	// One permit of each stays held, so that none is idle before the end, however slow the machine is.
	pins := make([]*client.Permit, count)
	forEach(func(i int) (err error) {
		pins[i], err = c.Acquire(t.Context(), name(i), client.Capacity(5), client.Lease(client.Forever))
		return err
	})

	// The clients keep asking for 5. Half of them compete for one semaphore, so that it has a queue when it shrinks.
	var load errgroup.Group
	var grants atomic.Int64
	var stop atomic.Bool
	stopLoad := func() error {
		stop.Store(true)
		return load.Wait()
	}
	defer stopLoad()
	work := func(context.Context, *client.Permit) error {
		grants.Add(1)
		time.Sleep(10 * time.Millisecond)
		return nil
	}
	for worker := range 32 {
		choices := []int{1, count}[worker%2]
		load.Go(func() error {
			for !stop.Load() {
				if err := c.Do(t.Context(), name(rand.N(choices)), work, client.Capacity(5)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	awaitGrants := func() {
		want := grants.Load() + 200
		testutil.Until(t, "the clients get permits", func() bool { return grants.Load() >= want })
	}

	awaitGrants()
	output := semctlOutput(t, addr, "resize --glob 'api:*' 3 --from 5")
	awaitGrants()
	noError(t, stopLoad())
	if got := strings.Count(output, "capacity: 5 -> 3\n"); got != count {
		t.Errorf("semctl has reported %d changes, want %d", got, count)
	}

	forEach(func(i int) error {
		info, err := c.Info(t.Context(), name(i))
		if err != nil {
			return err
		}
		if info.Capacity != 3 {
			return fmt.Errorf("%s has the capacity %d, want 3", info.Name, info.Capacity)
		}
		return pins[i].Release()
	})

	semctlOutput(t, addr, "resize --glob 'api:*' --idle 1s")
	testutil.Until(t, "all semaphores are deleted", func() bool { return semctlOutput(t, addr, "list") == "no semaphores\n" })
}

func TestSemctlResizeGlobKeepsOnlyChosenIdleTimes(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cluster", "redis"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			templates := tempFile(t, "semaphores: [{match: template-idle, idle: 1h}, {match: template, capacity: 5}]")
			config := jobServerConfig("--default-idle", "3h", "--config", templates)
			if mode == "redis" {
				config.Redis = redisd.Run(t).URL()
			}
			addr := config.Start(t).Addr
			c := newClient(t, client.Config{Addrs: []string{addr}, Logger: slog.New(slog.DiscardHandler)})
			wantIdle := map[string]time.Duration{
				"default": 0, "template": 0, "template-idle": time.Hour, "resized": 2 * time.Hour, "resized-to-default": 3 * time.Hour,
			}
			for name := range wantIdle {
				noError(t, must(c.Acquire(t.Context(), name, client.Capacity(5))).Release())
			}
			semctlOutput(t, addr, "resize resized --idle 2h")
			semctlOutput(t, addr, "resize resized-to-default --idle 3h")

			command(t, addr, "semctl resize --glob '*' 2").start().wantExit(0).awaitOutput("5 updated, 0 unchanged; 2 made permanent")

			for name, want := range wantIdle {
				var got time.Duration
				if idle := must(c.Info(t.Context(), name)).Settings.Idle; idle != nil {
					got = *idle
				}
				if got != want {
					t.Errorf("%s has the idle time %v, want %v", name, got, want)
				}
			}
		})
	}
}
