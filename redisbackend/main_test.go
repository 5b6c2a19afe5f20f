package redisbackend

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/redisbackend/internal/conn"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// open returns an engine that is closed at the end of the test.
func open(t testing.TB, url string, configure ...func(*Config)) *Engine {
	t.Helper()
	target, err := conn.ParseURL(url)
	if err != nil {
		t.Fatal(err)
	}
	cfg := DefaultConfig(target)
	for _, f := range configure {
		f(&cfg)
	}
	e, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.Close() })
	return e
}
