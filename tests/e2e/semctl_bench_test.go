package e2e

import (
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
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
	s := startEmpty(t)
	network := startProxy(t, s.Addr)
	network.BreakAfter(10_000, true)
	p := command(t, network.Addr+","+s.Addr, "semctl bench -c 4 -n 4000 --json")
	p.start().wantExit(0).awaitOutput(`"servers":.*"errors":{"connection":\d+}.*"errors":{}`)
}
