package session

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/internal/bufferlimit"
	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/internal/testing/membackend"
	"github.com/semserver/semserver/semaphore"
)

// fixture is a service on a backend in memory. Its semaphore k has one permit.
type fixture struct {
	*testing.T
	*Service
	backend semaphore.Backend
}

// inBubble runs a test in virtual time. rules is an ACL file, or empty for none.
func inBubble(t *testing.T, rules string, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		commands := command.NewTable(command.Group{Name: "semaphore", Specs: command.BackendSpecs()})
		cfg := Config{
			Bounds: command.Bounds{MaxWait: time.Hour, MaxLease: time.Hour},
			Limits: semaphore.DefaultLimits(),
			Logger: slog.New(slog.DiscardHandler),
		}
		cfg.Limits.MaxWaitersAll = 20

		if rules != "" {
			path := filepath.Join(t.TempDir(), "acl")
			os.WriteFile(path, []byte(rules), 0o600)
			var err error
			if cfg.Users, err = OpenUsers(path, commands); err != nil {
				t.Fatal(err)
			}
		}

		backend := membackend.New(t, cfg.Limits)
		backend.Do([]semaphore.Request{semaphore.Create{Key: "k", Capacity: 1}})
		test(&fixture{T: t, Service: NewService(backend, commands, cfg), backend: backend})
	})
}

// fakeClient is connected until it is aborted.
type fakeClient struct{ gone atomic.Bool }

func (c *fakeClient) Gone() bool { return c.gone.Load() }
func (c *fakeClient) Abort()     { c.gone.Store(true) }
func (c *fakeClient) Wake()      {}

// runner logs a new client in as the default user.
func (f *fixture) runner() (*Runner, *fakeClient) {
	client := &fakeClient{}
	r, err := f.Login(client, Peer{}, nil)
	if err != nil {
		f.Fatal(err)
	}
	return r, client
}

// run runs one command for a new client.
func (f *fixture) run(line string) semaphore.Reply {
	r, _ := f.runner()
	return r.Run(f.Context(), strings.Fields(line))[0]
}

// waitAsync starts an ASYNC wait as the Redis port does, and returns the reply if it is not queued.
func (f *fixture) waitAsync(s *Session, options ...string) semaphore.Reply {
	calls := make([]command.Call, 1)
	words := append(strings.Fields("SEM.ACQUIRE k WAIT 60000 ASYNC"), options...)
	if err := s.Prepare(&calls[0], command.Words(words...), Mode{}); err != nil {
		f.Fatal(err)
	}
	s.LimitWait(&calls[0])

	reply := s.Do(calls)[0]
	if queued, ok := reply.Value.(*semaphore.Waiting); ok {
		s.StartWait(&calls[0], queued)
		return semaphore.Reply{}
	}
	return reply
}

func (f *fixture) wantUsage(inUse, waiters int64) {
	f.Helper()
	synctest.Wait()
	info := f.backend.Do([]semaphore.Request{semaphore.Inspect{Key: "k"}})[0].Value.(*semaphore.Info)
	if info.InUse != inUse || info.Waiters != waiters {
		f.Errorf("%d in use and %d waiting, want %d and %d", info.InUse, info.Waiters, inUse, waiters)
	}
}

func TestDiscardedSessionKeepsNoPermitAndNoWait(t *testing.T) {
	inBubble(t, "", func(f *fixture) {
		f.run("SEM.ACQUIRE k HOLDER a")
		s := f.Open(&fakeClient{}, Peer{})
		f.waitAsync(s, "granted")
		f.waitAsync(s, "open")
		f.run("SEM.RELEASE k a")
		f.wantUsage(1, 1)

		s.DiscardWaits()

		f.wantUsage(0, 0)
		if waiting, memory := f.Stats().Waiting, s.WaitMemory(); waiting != 0 || memory != 0 {
			f.Errorf("%d waits and %d bytes are still counted", waiting, memory)
		}
	})
}

func TestGrantForAClientThatHasGoneIsTakenBack(t *testing.T) {
	inBubble(t, "", func(f *fixture) {
		f.run("SEM.ACQUIRE k HOLDER a")
		r, client := f.runner()
		time.AfterFunc(time.Second, func() {
			client.Abort()
			f.run("SEM.RELEASE k a")
		})

		if reply := r.Run(f.Context(), strings.Fields("SEM.ACQUIRE k WAIT 60000"))[0]; reply.Value != nil || !errors.Is(reply.Err, ErrClientGone) {
			f.Errorf("got %+v, want an error", reply)
		}
		f.wantUsage(0, 0)
	})
}

// The client may already have retried, and its stale request would supersede the retry.
func TestClientThatHasGoneDoesNotWait(t *testing.T) {
	inBubble(t, "", func(f *fixture) {
		r, client := f.runner()
		client.Abort()

		if reply := r.Run(f.Context(), strings.Fields("SEM.ACQUIRE k WAIT 60000"))[0]; reply.Err == nil {
			f.Errorf("got %+v, want an error", reply)
		}
		f.wantUsage(0, 0)
	})
}

func TestReissueIsNotRevoked(t *testing.T) {
	inBubble(t, "", func(f *fixture) {
		f.run("SEM.ACQUIRE k HOLDER a")
		r, client := f.runner()
		client.Abort()

		r.Run(f.Context(), strings.Fields("SEM.ACQUIRE k HOLDER a FRESH"))
		r.RevokeGrants()

		if revoked := f.Stats().GrantsRevoked; revoked != 0 {
			f.Errorf("%d grants were revoked, want none", revoked)
		}
	})
}

func TestHalfCloseDoesNotSpeedUpGuesses(t *testing.T) {
	inBubble(t, "user default on >sesame ~* +@all", func(f *fixture) {
		client := &fakeClient{}
		client.Abort()
		began := time.Now()

		_, err := f.Login(client, Peer{}, &Credentials{User: "default", Password: "guess"})

		if took := time.Since(began); err == nil || took != WrongPasswordDelay {
			f.Errorf("got %v after %v, want an error after %v", err, took, WrongPasswordDelay)
		}
	})
}

func TestBothPortsShareTheWaitsOfAUser(t *testing.T) {
	inBubble(t, "user default on nopass ~* +@all\nuser other on >sesame", func(f *fixture) {
		f.run("SEM.ACQUIRE k HOLDER a")
		s := f.Open(&fakeClient{}, Peer{})
		defer s.DiscardWaits()
		f.waitAsync(s, "1")
		f.waitAsync(s, "2")

		const want = "QUEUEFULL this user has 2 waiters on this server, its share of --max-waiters-all"
		if got := fmt.Sprint(f.run("SEM.ACQUIRE k WAIT 1").Err); got != want {
			f.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestErrorWithoutACodeIsUncertain(t *testing.T) {
	if got, want := withCode(io.EOF).Error(), "UNCERTAIN internal error: EOF"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLongTagsOfOpenWaitsAreLimited(t *testing.T) {
	const limit = 64 << 10
	for name, usedByOthers := range map[string]int{"alone": 0, "with other clients": limit / 2} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, "", func(f *fixture) {
				f.cfg.Buffers = bufferlimit.New(limit, f.cfg.Logger, nil)
				f.cfg.Buffers.NewAccount("other", func() {}).Set(usedByOthers)
				f.run("SEM.ACQUIRE k HOLDER a")
				s := f.Open(&fakeClient{}, Peer{})
				defer s.DiscardWaits()

				long := strings.Repeat("x", semaphore.MaxName)
				var reply semaphore.Reply
				for reply.Err == nil {
					reply = f.waitAsync(s, long, "LABEL", long, "GROUP", long)
				}

				stop := max(bufferlimit.Allowance, limit/2-usedByOthers)
				if got := s.WaitMemory(); reply.Err != errTooMuchMemory || got < stop || got > stop+3*len(long) {
					f.Errorf("got %v at %d bytes, want %v at %d", reply.Err, got, errTooMuchMemory, stop)
				}
				if usualFits := f.waitAsync(s, "short").Err == nil; usualFits != (usedByOthers > 0) {
					f.Errorf("a usual wait was accepted: %v", usualFits)
				}
			})
		})
	}
}
