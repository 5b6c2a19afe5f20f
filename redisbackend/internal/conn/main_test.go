package conn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testing/proxy"
	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	logging.Disable()
	goleak.VerifyTestMain(m)
}

const library = `#!lua name=test
redis.register_function('incr', function(keys) return {tostring(redis.call('INCR', keys[1]))} end)
redis.register_function{function_name = 'touch', flags = {'allow-oom'}, callback = function(keys, args)
	local found = tonumber(redis.call('GET', keys[1])) or 0
	local stamp = math.max(found, args[1]) + 1
	if found >= tonumber(args[1]) or args[2] == '1' then redis.call('SET', keys[1], stamp) end
	return {found, stamp, 0, 0, 0, 0, 0}
end}
redis.register_function('crash', function(keys) redis.call('SET', keys[1], 1) redis.call('LPOP', keys[1]) end)
redis.register_function('refuse', function() return redis.error_reply('WRONGTYPE not a list') end)
redis.register_function('spin', function() while true do end end)
redis.register_function{function_name = 'check', flags = {'no-writes', 'allow-oom'}, callback = function()
	if not redis.acl_check_cmd('INCR', 'm') then return 'NOPERM no INCR' end
end}`

// options returns options with a timeout that a slow machine does not reach.
func options(t testing.TB, url string) Options {
	t.Helper()
	target, err := ParseURL(url)
	must(t, err)
	return Options{
		Target: target, Timeout: time.Hour, Library: library, Check: []any{"FCALL", "check", 0},
		Watermarks: slices.Values([]string{}), Logger: slog.New(slog.DiscardHandler),
	}
}

// open returns a ready Client.
func open(t testing.TB, url string, changes ...func(*Options)) *Client {
	t.Helper()
	opts := options(t, url)
	for _, change := range changes {
		change(&opts)
	}
	c, err := Open(t.Context(), opts)
	must(t, err)
	t.Cleanup(c.Close)
	awaitReady(t, c)
	return c
}

// Open is New and Start.
func Open(ctx context.Context, opts Options) (*Client, error) {
	c, err := New(opts)
	if err != nil {
		return nil, err
	}
	if err := c.Start(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// withWatermark makes a Client join a roll call after each loss, and call onLoss before it does.
func withWatermark(onLoss func()) func(*Options) {
	touch := func(joins bool) GateCommand {
		return func(key string, known int64) []any { return []any{"FCALL", "touch", 1, key, known, joins} }
	}
	return func(o *Options) {
		o.Watermarks = slices.Values([]string{"watermark"})
		o.Touch = touch(false)
		o.OnCheck = func(ctx context.Context, check *Check) (err error) {
			if check.LacksOwn {
				_, err = check.Join(ctx, func() GateCommand { onLoss(); return touch(true) })
			}
			return err
		}
	}
}

func shortTimeout(o *Options) { o.Timeout = DefaultTimeout }

func logTo(log *testutil.LogBuffer) func(*Options) {
	return func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) }
}

func openServer(t testing.TB, settings ...string) (*redisd.Server, *Client) {
	t.Helper()
	s := redisd.Run(t, settings...)
	return s, open(t, "redis://"+s.Addr)
}

func openProxy(t testing.TB, changes ...func(*Options)) (*redisd.Server, *proxy.Proxy, *Client) {
	t.Helper()
	s := redisd.Run(t)
	p, err := proxy.Start(s.Addr)
	must(t, err)
	t.Cleanup(func() { p.Close() })
	return s, p, open(t, "redis://"+p.Addr, changes...)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func do(t testing.TB, s *redisd.Server, args ...any) string {
	t.Helper()
	reply, err := s.Do(args...)
	must(t, err)
	return fmt.Sprint(reply)
}

func awaitReady(t testing.TB, c *Client) {
	t.Helper()
	testutil.Until(t, "the client is ready", func() bool { return c.Ready() == nil })
}

func awaitNotReady(t testing.TB, c *Client, reason string) {
	t.Helper()
	testutil.Until(t, "the client is not ready: "+reason, func() bool { return contains(c.Ready(), reason) })
}

func contains(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

func outcome(err error) string {
	switch _, rejected := errors.AsType[*RejectedError](err); {
	case err == nil:
		return "ok"
	case errors.Is(err, ErrUnavailable):
		return "unavailable"
	case rejected:
		return "rejected"
	}
	return "unknown"
}

func wantOutcome(t testing.TB, err error, want, text string) {
	t.Helper()
	if got := outcome(err); got != want || err != nil && !contains(err, text) {
		t.Errorf("got %s (%v), want %s with %q", got, err, want, text)
	}
}

type testCall struct {
	key    string
	args   []any
	onArgs func(now int64)
	onDone func()
	reply  string
	done   chan error
}

func newCall(key string, args ...any) *testCall {
	return &testCall{key: key, args: args, onArgs: func(int64) {}, onDone: func() {}, done: make(chan error, 1)}
}

// wrapped is newCall for a command whose reply is not an array.
func wrapped(key string, args ...any) *testCall {
	return newCall(key, append([]any{"EVAL", "return {redis.call(unpack(ARGV))}", 0}, args...)...)
}

func fcall(function, key string) *testCall { return newCall(key, "FCALL", function, 1, key) }
func incr(key string) *testCall            { return fcall("incr", key) }

func (c *testCall) Key() string { return c.key }

func (c *testCall) Args(now int64, _ *Watermark) []any {
	c.onArgs(now)
	return c.args
}

func (c *testCall) Done(reply []string, err error) {
	c.reply = strings.Join(reply, " ")
	c.onDone()
	c.done <- err
}

func run(c *Client, call *testCall) error {
	c.Submit(call)
	return <-call.done
}

// load increments a key from several goroutines and counts the outcomes.
type load struct {
	t           *testing.T
	key         string
	ok, unknown atomic.Int64
	stop        func()
}

func startLoad(t *testing.T, c *Client, key string) *load {
	t.Helper()
	var wg sync.WaitGroup
	var stopped atomic.Bool
	l := &load{t: t, key: key, stop: func() { stopped.Store(true); wg.Wait() }}
	for range 8 {
		wg.Go(func() {
			for ; !stopped.Load(); time.Sleep(time.Millisecond) {
				switch err := run(c, incr(key)); outcome(err) {
				case "ok":
					l.ok.Add(1)
				case "unknown":
					l.unknown.Add(1)
				case "rejected":
					t.Errorf("call rejected: %v", err)
					return
				}
			}
		})
	}
	t.Cleanup(l.stop)
	l.awaitProgress()
	return l
}

func (l *load) awaitProgress() {
	l.t.Helper()
	want := l.ok.Load() + 50
	testutil.Until(l.t, "calls succeed", func() bool { return l.ok.Load() >= want })
}

// verify stops the load and compares the counter in Redis with the reported outcomes.
func (l *load) verify(s *redisd.Server) {
	l.t.Helper()
	l.stop()
	wantCount(l.t, s, l.key, l.ok.Load(), l.unknown.Load())
}

func wantCount(t *testing.T, s *redisd.Server, key string, ok, unknown int64) {
	t.Helper()
	if got, _ := strconv.ParseInt(do(t, s, "GET", key), 10, 64); got < ok || got > ok+unknown {
		t.Errorf("%s: Redis executed %d calls, but %d succeeded and %d had an unknown outcome", key, got, ok, unknown)
	}
}
