package main

import (
	"fmt"
	"time"

	"github.com/semserver/semserver/internal/testing/resptest"
)

// pipeline sends n commands in batches and passes each reply to check.
func pipeline(conn *resptest.Conn, n int, command func(i int) []any, check func(any, error) error) error {
	const batch = 200
	for first := 0; first < n; first += batch {
		var buf []byte
		last := min(first+batch, n)
		for i := first; i < last; i++ {
			buf = resptest.Encode(buf, command(i)...)
		}
		if _, err := conn.Write(buf); err != nil {
			return fmt.Errorf("send pipeline: %w", err)
		}
		for i := first; i < last; i++ {
			if err := check(conn.Receive(resptest.Timeout)); err != nil {
				return fmt.Errorf("%v: %w", command(i), err)
			}
		}
	}
	return nil
}

// info returns the numeric fields of SEM.INFO.
func info(conn *resptest.Conn, key string) (map[string]int64, error) {
	reply, err := conn.Do("SEM.INFO", key)
	if err != nil {
		return nil, fmt.Errorf("SEM.INFO %s: %w", key, err)
	}
	if _, ok := reply.([]any); !ok {
		return nil, fmt.Errorf("SEM.INFO %s: %v", key, reply)
	}
	return resptest.Numbers(reply), nil
}

// addWaiters opens one connection per waiter, and sends its blocking acquire.
// The connections are closed when the measurement ends.
func (b *bench) addWaiters(addr, key string) error {
	for i := range b.waiters {
		conn, err := resptest.Dial(addr)
		if err != nil {
			return err
		}
		b.t.Cleanup(func() { conn.Close() })
		if err := conn.Send("SEM.ACQUIRE", key, "HOLDER", holderID(i), "WAIT", hourMillis); err != nil {
			return err
		}
	}
	return nil
}

// awaitWaiters waits until the semaphore has n waiters.
func awaitWaiters(conn *resptest.Conn, key string, n int64) error {
	for deadline := time.Now().Add(resptest.Timeout); time.Now().Before(deadline); {
		fields, err := info(conn, key)
		if err != nil {
			return err
		}
		if fields["waiters"] == n {
			return nil
		}
	}
	return fmt.Errorf("queue did not reach %d waiters within %v", n, resptest.Timeout)
}

// fetchResults polls until n of the connection's ASYNC waits have ended.
func fetchResults(conn *resptest.Conn, n int) error {
	for n > 0 {
		reply, err := conn.Do("SEM.POLL", (resptest.Timeout / 2).Milliseconds())
		if err != nil {
			return fmt.Errorf("SEM.POLL: %w", err)
		}
		fetched := countResults(reply)
		if fetched == 0 {
			return fmt.Errorf("SEM.POLL got %v, want %d more results", reply, n)
		}
		n -= fetched
	}
	return nil
}

// countResults returns the number of results in a reply to SEM.POLL, and 0 for a grant or any simpler reply.
func countResults(reply any) int {
	parts, _ := reply.([]any)
	if len(parts) != 2 {
		return 0
	}
	results, _ := parts[1].([]any)
	return len(results)
}

// expectSuccess rejects errors, and also null and 0, by which a command says that it had no effect.
func expectSuccess(reply any, err error) error {
	if err != nil {
		return err
	}
	if rejected, ok := reply.(resptest.Error); ok {
		return rejected
	}
	if reply == nil || reply == int64(0) {
		return fmt.Errorf("got %v", reply)
	}
	return nil
}

func expectGrant(reply any, err error) error {
	if err != nil {
		return err
	}
	if parts, ok := reply.([]any); !ok || len(parts) != 5 {
		return fmt.Errorf("acquire got %v, want a grant", reply)
	}
	return nil
}

func expectReleased(reply any, err error) error {
	if err == nil && reply != int64(1) {
		return fmt.Errorf("release got %v, want 1", reply)
	}
	return err
}

// expectString returns an error unless the reply is a simple or bulk string.
func expectString(reply any, err error) error {
	if err != nil {
		return err
	}
	switch reply := reply.(type) {
	case string, resptest.Simple:
		return nil
	case resptest.Error:
		return reply
	default:
		return fmt.Errorf("got %v, want a string", reply)
	}
}
