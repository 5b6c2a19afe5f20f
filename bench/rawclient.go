package main

import (
	"crypto/rand"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/semserver/semserver/internal/resp"
)

// The List and ZSET recipe. Its keys are the free permits, the holders and the last token.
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
	sem, err := createSemaphore(s, count)
	if err != nil {
		return nil, err
	}

	holders := make([]holder, count)
	for i := range holders {
		holders[i].acquire = sem.acquire(nil, strconv.Itoa(i))
		holders[i].release = sem.release(nil, strconv.Itoa(i))
	}
	return holders, nil
}

// encoder appends a command for a holder to buf.
type encoder func(buf []byte, holder string) []byte

// rawSemaphore has the commands for one semaphore, of semserver or of the recipe.
type rawSemaphore struct {
	key     string
	acquire encoder
	confirm encoder // completes an acquire that takes two commands; otherwise nil
	release encoder
	remove  []any // deletes the semaphore with its holders
}

// createSemaphore creates a semaphore with a random name. Its acquires do not wait.
func createSemaphore(s server, capacity int) (rawSemaphore, error) {
	key := rand.Text()[:8]
	if s.isRedis() {
		return createRecipe(s, key, capacity)
	}

	if _, err := call(s, "SEM.CREATE", key, capacity); err != nil {
		return rawSemaphore{}, err
	}
	return rawSemaphore{
		key: key,
		acquire: func(buf []byte, holder string) []byte {
			return resp.Append(buf, "SEM.ACQUIRE", key, "HOLDER", holder, "LEASE", leaseMillis)
		},
		release: func(buf []byte, holder string) []byte {
			return resp.Append(buf, "SEM.RELEASE", key, holder)
		},
		remove: []any{"SEM.DELETE", key, "FORCE"},
	}, nil
}

func createRecipe(s server, key string, capacity int) (rawSemaphore, error) {
	acquire, err := call(s, "SCRIPT", "LOAD", recipeAcquire)
	if err != nil {
		return rawSemaphore{}, err
	}
	release, err := call(s, "SCRIPT", "LOAD", recipeRelease)
	if err != nil {
		return rawSemaphore{}, err
	}

	permits := key + ":permits"
	holders := key + ":holders"
	token := key + ":token"
	fill := append([]any{"RPUSH", permits}, slices.Repeat([]any{"p"}, capacity)...)
	if _, err := call(s, fill...); err != nil {
		return rawSemaphore{}, err
	}

	return rawSemaphore{
		key: key,
		acquire: func(buf []byte, holder string) []byte {
			return resp.Append(buf, "EVALSHA", acquire, 3, permits, holders, token, holder, leaseMillis)
		},
		release: func(buf []byte, holder string) []byte {
			return resp.Append(buf, "EVALSHA", release, 2, permits, holders, holder)
		},
		remove: []any{"DEL", permits, holders, token},
	}, nil
}

// waitingRecipe makes the acquires of a recipe wait. A script cannot block, so each is a BRPOP and then a ZADD.
func waitingRecipe(sem rawSemaphore) rawSemaphore {
	sem.acquire = func(buf []byte, _ string) []byte {
		return resp.Append(buf, "BRPOP", sem.key+":permits", 0)
	}
	sem.confirm = func(buf []byte, holder string) []byte {
		return resp.Append(buf, "ZADD", sem.key+":holders", time.Now().UnixMilli()+leaseMillis, holder)
	}
	return sem
}

// call sends one command on a connection of its own. It returns an error reply as an error.
func call(s server, command ...any) (any, error) {
	conn, err := dialRaw(s.address())
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	reply, err := conn.Do(command...)
	if err := expectSuccess(reply, err); err != nil {
		return nil, fmt.Errorf("%v: %w", command[0], err)
	}
	return reply, nil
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
