package scenario

import (
	"fmt"
	"strings"
)

func (t *runner) pipeline() string {
	key := t.semaphore("p", 1)
	var commands [][]any
	for i := range pairs {
		commands = append(commands, []any{"SEM.ACQUIRE", key, "HOLDER", holder(i)}, []any{"SEM.RELEASE", key, holder(i)})
	}
	replies, err := t.client.Pipeline(t.ctx, commands)
	Must(err)
	Check("replies", len(replies), 2*pairs)
	for i := range pairs {
		Check("holder", replies[2*i].([]any)[0], holder(i))
		Check("released", replies[2*i+1], int64(1))
	}
	return t.Pipeline
}

func holder(i int) string { return fmt.Sprint("h", i) }

func (t *runner) transaction() string {
	x := t.semaphore("x", 1)
	y := t.semaphore("y", 1)
	both, err := t.client.Transaction(t.ctx, [][]any{{"SEM.ACQUIRE", x, "HOLDER", "tx"}, {"SEM.ACQUIRE", y, "HOLDER", "ty"}})
	Must(err)
	Check("replies", len(both), 2)
	for i, want := range []string{"tx", "ty"} {
		Check("holder", both[i].([]any)[0], want)
	}
	t.mustRelease(x, "tx")
	t.mustRelease(y, "ty")
	return t.Transaction
}

func (t *runner) binary() string {
	key := t.semaphore("b", 1)
	var all [256]byte
	for i := range all {
		all[i] = byte(i)
	}
	id := string(all[:])
	Check("holder in the grant", Send(t.client, "SEM.ACQUIRE", key, "HOLDER", id).([]any)[0], id)
	rows := Send(t.client, "SEM.HOLDERS", key).([]any)[1].([]any)
	Check("rows", len(rows), 1)
	Check("holder in the list", rows[0].([]any)[0], id)
	t.mustRelease(key, id)
	return ""
}

func (t *runner) errors() string {
	key := t.semaphore("e", 2)
	t.take(t.client, key, "e")
	for _, c := range []struct {
		prefix string
		words  []any
	}{
		{"NOSEM ", []any{"SEM.INFO", key + "nosuch"}},
		{"CONFLICT ", []any{"SEM.ACQUIRE", key, "HOLDER", "e", "PERMITS", 2}},
		{"ERR LEASE ", []any{"SEM.ACQUIRE", key, "LEASE", "x"}},
		{"ERR unknown command", []any{"SEM.NOSUCH", key}},
	} {
		reply, err := t.client.Do(t.ctx, c.words...)
		if err == nil || !t.Refused(err, c.prefix) {
			panic(fmt.Errorf("%v: got %v, %w, want %s", c.words, reply, err, c.prefix))
		}
	}
	t.mustRelease(key, "e")
	return t.Errors
}

func (t *runner) blocking() string { return t.Blocking(t.client, t.name("one"), t.name("other")) }

func (t *runner) password() string {
	o := Options{Addr: Variable("SEMSERVER_AUTH_ADDR"), User: Variable("SEMSERVER_USER"), Password: Variable("SEMSERVER_PASSWORD")}
	c := t.open(o)
	defer c.Close()
	Check("PING", Send(c, "PING"), "PONG")

	o.Password = "wrong"
	wrong := t.authError(o)
	Check("a wrong password", strings.Contains(wrong, "WRONGPASS"), true)
	Check("without one", strings.Contains(t.authError(Options{Addr: o.Addr}), "NOAUTH"), true)
	return "wrong password: " + wrong
}

// authError returns the error that an unauthenticated client gets.
func (t *runner) authError(o Options) string {
	c, err := t.Open(o)
	if err == nil {
		defer c.Close()
		_, err = c.Do(t.ctx, "PING")
	}
	return fmt.Sprint(err)
}

func (t *runner) tls() string {
	c := t.open(Options{Addr: Variable("SEMSERVER_TLS_ADDR"), TLS: Trust()})
	defer c.Close()
	Check("PING", Send(c, "PING"), "PONG")
	return ""
}
