package main

import (
	"crypto/rand"
	"fmt"
	"net"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// The List and ZSET recipe. A test checks that it is the one of "semctl bench --redis", which the closed loops use.
// Its keys are the free permits, the holders and the last token.
const (
	recipeAcquire = `
if not redis.call('RPOP', KEYS[1]) then return false end
local t = redis.call('TIME')
local token = redis.call('INCR', KEYS[3])
redis.call('ZADD', KEYS[2], t[1] * 1000 + math.floor(t[2] / 1000) + ARGV[2], ARGV[1])
return {ARGV[1], token}`

	recipeRelease = `
if redis.call('ZREM', KEYS[2], ARGV[1]) == 0 then return 0 end
redis.call('RPUSH', KEYS[1], 'p')
return 1`
)

const leaseMillis = 60_000

// holder has the encoded commands of one holder, so that sending one costs only the system call.
type holder struct{ acquire, release []byte }

// command returns the nth command of the holder, which acquires and releases in turn.
func (h holder) command(n int) []byte {
	if n%2 == 0 {
		return h.acquire
	}
	return h.release
}

// dialRaw opens a connection that fails after loadTimeout.
func dialRaw(addr string) (*resp.Conn, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	conn.SetDeadline(time.Now().Add(loadTimeout))
	return resp.NewConn(conn), nil
}

// createHolders creates a semaphore with a permit for each of count holders.
func createHolders(s server, count int) ([]holder, error) {
	conn, err := dialRaw(s.address())
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	key := rand.Text()[:8]
	if s.isRedis() {
		return createRecipeHolders(conn, key, count)
	}
	if err := expectString(conn.Do("SEM.CREATE", key, count)); err != nil {
		return nil, fmt.Errorf("create a semaphore: %w", err)
	}
	holders := make([]holder, count)
	for i := range holders {
		holders[i].acquire = resp.Append(nil, "SEM.ACQUIRE", key, "HOLDER", i, "LEASE", leaseMillis)
		holders[i].release = resp.Append(nil, "SEM.RELEASE", key, i)
	}
	return holders, nil
}

func createRecipeHolders(conn *resp.Conn, key string, count int) ([]holder, error) {
	acquire, err := conn.Do("SCRIPT", "LOAD", recipeAcquire)
	if err := expectString(acquire, err); err != nil {
		return nil, fmt.Errorf("load a script: %w", err)
	}
	release, err := conn.Do("SCRIPT", "LOAD", recipeRelease)
	if err := expectString(release, err); err != nil {
		return nil, fmt.Errorf("load a script: %w", err)
	}

	fill := []any{"RPUSH", key + ":permits"}
	holders := make([]holder, count)
	for i := range holders {
		fill = append(fill, "p")
		holders[i].acquire = resp.Append(nil, "EVALSHA", acquire, 3, key+":permits", key+":holders", key+":token", i, leaseMillis)
		holders[i].release = resp.Append(nil, "EVALSHA", release, 2, key+":permits", key+":holders", i)
	}
	if _, err := conn.Do(fill...); err != nil {
		return nil, fmt.Errorf("add the permits: %w", err)
	}
	return holders, nil
}

// receiveSuccess reads a reply, and returns an error unless it is a grant or confirms a release.
func receiveSuccess(conn *resp.Conn) error {
	reply, err := conn.ReceiveShallow()
	if err != nil {
		return err
	}
	_, granted := reply.([]any)
	if granted || reply == int64(1) {
		return nil
	}
	return fmt.Errorf("got %v, want a grant or 1", reply)
}
