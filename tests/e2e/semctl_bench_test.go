package e2e

import (
	"os"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/resptest"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestSemctlBenchAgainstRedis(t *testing.T) {
	t.Parallel()
	redis := redisd.Run(t)
	for _, flags := range []string{"", "--pipeline 16 --acquires-only", "--capacity 3 --wait 30s --hold 1ms"} {
		p := command(t, redis.Addr, "semctl bench --redis -c 8 -n 200 --json "+flags)
		p.start().wantExit(0).awaitOutput(`"granted":[1-9].*"errors":{}`)
	}
	if keys := must(redis.Do("DBSIZE")); keys != int64(0) {
		t.Errorf("%v keys left behind", keys)
	}
	command(t, redis.Addr, "semctl list").start().wantExit(1).awaitOutput("HTTP or Redis port")
}

func TestSemctlBenchFailsOver(t *testing.T) {
	t.Parallel()
	s := startEmptyJobServer(t)
	network := startRelay(t, s.Addr)
	network.BreakAfter(10_000, true)
	p := command(t, network.Addr+","+s.Addr, "semctl bench -c 4 -n 4000 --json")
	p.start().wantExit(0).awaitOutput(`"servers":.*"errors":{"connection":\d+}.*"errors":{}`)
}

func TestSemctlInterruptedBenchReportsAndCleansUp(t *testing.T) {
	t.Parallel()
	s := startEmptyJobServer(t)
	names := func() []any { return s.do("SEM.SCAN", 0).([]any)[1].([]any) }
	p := command(t, s.Addr, "semctl bench --for 1h --warmup 0s -c 2 --capacity 1 --wait 1m --hold 50ms --json").start()
	testutil.Until(t, "the benchmark runs", func() bool {
		return len(names()) > 0 && resptest.NewClient(t, s.Addr).Info(names()[0].(string))["releases"] > 2
	})
	p.Process.Signal(os.Interrupt)
	p.wantExit(0).awaitOutput(`"granted":[1-9]`)
	if left := names(); len(left) > 0 {
		t.Errorf("semaphores left behind: %v", left)
	}
}
