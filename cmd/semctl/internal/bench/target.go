package bench

import (
	"crypto/sha1"
	"fmt"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

const leaseMillis = 60_000

// target is the system under test.
type target interface {
	// create and delete return the commands that set up and tear down a semaphore.
	create(key string, capacity int64) [][]any
	delete(key string) []any
	// acquire and release queue one command each.
	acquire(conn *resp.Conn, key, holder string, wait time.Duration)
	release(conn *resp.Conn, key, holder string)
	// confirm completes a successful acquire, if that takes a second command.
	confirm(conn *resp.Conn, key, holder string, wait time.Duration) error
}

type semserver struct{}

func (semserver) create(key string, capacity int64) [][]any {
	return [][]any{{"SEM.CREATE", key, capacity, "IDLE", time.Hour.Milliseconds()}}
}

func (semserver) delete(key string) []any { return []any{"SEM.DELETE", key, "FORCE"} }

func (semserver) acquire(conn *resp.Conn, key, holder string, wait time.Duration) {
	if wait == 0 {
		conn.Queue("SEM.ACQUIRE", key, "HOLDER", holder, "LEASE", leaseMillis)
	} else {
		conn.Queue("SEM.ACQUIRE", key, "HOLDER", holder, "LEASE", leaseMillis, "WAIT", wait.Milliseconds())
	}
}

func (semserver) release(conn *resp.Conn, key, holder string) { conn.Queue("SEM.RELEASE", key, holder) }

func (semserver) confirm(*resp.Conn, string, string, time.Duration) error { return nil }

// redis is a typical hand-written semaphore: a list of free permits and a sorted set of holders.
// A script cannot block, so a waiting acquire is BRPOP followed by ZADD.
type redis struct {
	acquireSHA string
	releaseSHA string
}

const (
	maxRedisPermits = 1_000_000 // each free permit is a list element

	fillScript    = `for i = 1, ARGV[1] do redis.call('RPUSH', KEYS[1], 'p') end`
	acquireScript = `
if not redis.call('RPOP', KEYS[1]) then return false end
local t = redis.call('TIME')
local token = redis.call('INCR', KEYS[3])
redis.call('ZADD', KEYS[2], t[1] * 1000 + math.floor(t[2] / 1000) + ARGV[2], ARGV[1])
return {ARGV[1], token}`
	releaseScript = `
if redis.call('ZREM', KEYS[2], ARGV[1]) == 0 then return 0 end
redis.call('RPUSH', KEYS[1], 'p')
return 1`
)

func newRedis() redis {
	return redis{acquireSHA: scriptSHA(acquireScript), releaseSHA: scriptSHA(releaseScript)}
}

func scriptSHA(script string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(script))) }

func (redis) create(key string, capacity int64) [][]any {
	commands := [][]any{{"SCRIPT", "LOAD", acquireScript}, {"SCRIPT", "LOAD", releaseScript}}
	const chunk = 1000 // a longer script would block other clients
	for ; capacity > 0; capacity -= chunk {
		commands = append(commands, []any{"EVAL", fillScript, 1, key + ":permits", min(capacity, chunk)})
	}
	return commands
}

func (redis) delete(key string) []any {
	return []any{"DEL", key + ":permits", key + ":holders", key + ":token"}
}

func (r redis) acquire(conn *resp.Conn, key, holder string, wait time.Duration) {
	if wait == 0 {
		conn.Queue("EVALSHA", r.acquireSHA, 3, key+":permits", key+":holders", key+":token", holder, leaseMillis)
	} else {
		timeout := max(wait, time.Millisecond) // less would be rounded to 0, which means no limit
		conn.Queue("BRPOP", key+":permits", strconv.FormatFloat(timeout.Seconds(), 'f', 3, 64))
	}
}

func (r redis) release(conn *resp.Conn, key, holder string) {
	conn.Queue("EVALSHA", r.releaseSHA, 2, key+":permits", key+":holders", holder)
}

func (redis) confirm(conn *resp.Conn, key, holder string, wait time.Duration) error {
	if wait == 0 {
		return nil // the script has added the holder
	}
	_, err := conn.Do("ZADD", key+":holders", time.Now().UnixMilli()+leaseMillis, holder)
	return err
}
