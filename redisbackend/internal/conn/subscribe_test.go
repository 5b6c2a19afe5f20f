package conn

import (
	"crypto/rand"
	"sync"
	"testing"

	"github.com/semserver/semserver/internal/testing/redisd"
	"github.com/semserver/semserver/internal/testing/testutil"
)

type inbox struct{ payloads sync.Map }

func (in *inbox) subscribe(o *Options) {
	o.Channels = map[string]func(string){"{a}news": func(payload string) { in.payloads.Store(payload, true) }}
}

// awaitMessage publishes on s until a message arrives.
func (in *inbox) awaitMessage(t *testing.T, s *redisd.Server) {
	t.Helper()
	payload := rand.Text()
	testutil.Until(t, "a message arrives", func() bool {
		s.Do("PUBLISH", "{a}news", payload)
		_, ok := in.payloads.Load(payload)
		return ok
	})
}

func TestSubscriptionSurvivesRestart(t *testing.T) {
	s := redisd.Run(t)
	var in inbox
	open(t, "redis://"+s.Addr, in.subscribe)
	in.awaitMessage(t, s)
	must(t, s.Restart())
	in.awaitMessage(t, s)
}

func TestMissingChannelPermissionIsOnlyAWarning(t *testing.T) {
	s := redisd.Run(t)
	do(t, s, "ACL", "SETUSER", "default", "resetchannels")
	var log testutil.LogBuffer
	c := open(t, "redis://"+s.Addr, new(inbox).subscribe, logTo(&log))
	testutil.Until(t, "the warning is logged", func() bool { return log.Count("cannot subscribe") == 1 })
	must(t, run(c, incr("n")))
}
