package redisd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Master is the name of the master in the Sentinel configuration.
const Master = "main"

// sentinelConfig is the template for sentinel.conf. A Sentinel needs a file, because it rewrites it.
//
// down-after-milliseconds must be well above one second. A Sentinel dials the master at most once a second, even if the
// address has just changed. So it could find a new master down before it has dialed it, and start a second failover.
const sentinelConfig = `sentinel monitor %[1]s %[2]s %[3]s 2
sentinel down-after-milliseconds %[1]s 2000
sentinel failover-timeout %[1]s 3000
sentinel parallel-syncs %[1]s 2
`

// Sentinels is a master with two replicas, monitored by three Sentinels.
type Sentinels struct {
	Servers  []*Server // the initial master, then its replicas
	Watchers []*Server // the Sentinels

	proxied bool
}

// RunSentinels starts a Sentinel deployment and waits until it is healthy. It runs until the test ends.
// The settings apply to the master and the replicas.
func RunSentinels(t testing.TB, settings ...string) *Sentinels {
	t.Helper()
	s := &Sentinels{}
	if err := s.start(t, settings); err != nil {
		t.Fatal(err)
	}
	return s
}

// RunProxiedSentinels is like RunSentinels, but the master and the replicas each have a [Server.Proxy].
func RunProxiedSentinels(t testing.TB) *Sentinels {
	t.Helper()
	s := &Sentinels{proxied: true}
	if err := s.start(t, nil); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *Sentinels) start(t testing.TB, settings []string) error {
	dir := t.TempDir()
	for range 3 {
		r, err := New(dir, append([]string{"--repl-diskless-sync-delay", "0"}, settings...)...)
		if err != nil {
			return err
		}
		if s.proxied {
			if err := r.addProxy(t); err != nil {
				return err
			}
		}
		if len(s.Servers) > 0 {
			host, port, _ := strings.Cut(s.Servers[0].Addr, ":")
			r.args = append(r.args, "--replicaof", host, port)
		}
		s.Servers = append(s.Servers, r)
		t.Cleanup(r.Kill)
		if err := r.Start(); err != nil {
			return err
		}
	}
	for range 3 {
		w, err := s.newSentinel(dir)
		if err != nil {
			return err
		}
		s.Watchers = append(s.Watchers, w)
		t.Cleanup(w.Kill)
		if err := w.Start(); err != nil {
			return err
		}

		// After a stall of 2 seconds, a Sentinel would distrust its clock and do nothing for 30 ("TILT mode").
		// A busy machine has such stalls.
		if _, err := w.Do("SENTINEL", "DEBUG", "tilt-trigger", time.Hour.Milliseconds()); err != nil {
			return fmt.Errorf("turn off TILT mode: %w", err)
		}
	}
	return waitFor("Sentinel discovery", s.healthy)
}

// newSentinel configures a Sentinel without starting it.
func (s *Sentinels) newSentinel(dir string) (*Server, error) {
	w, err := New(dir)
	if err != nil {
		return nil, err
	}
	host, port, _ := strings.Cut(s.Servers[0].Addr, ":")
	file := filepath.Join(w.Dir, "sentinel.conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, sentinelConfig, Master, host, port), 0o600); err != nil {
		return nil, fmt.Errorf("configure sentinel: %w", err)
	}
	own, ownPort, _ := strings.Cut(w.Addr, ":")
	w.args = []string{file, "--sentinel", "--bind", own, "--bind-source-addr", own, "--port", ownPort, "--protected-mode", "no", "--dir", w.Dir}
	return w, nil
}

// healthy reports whether every Sentinel has discovered all other nodes and both replicas are online.
func (s *Sentinels) healthy() bool {
	for _, w := range s.Watchers {
		if w.Field("master0") != fmt.Sprintf("name=%s,status=ok,address=%s,slaves=2,sentinels=3", Master, s.Servers[0].Addr) {
			return false
		}
	}
	return strings.Count(s.Servers[0].Field("slave0")+s.Servers[0].Field("slave1"), "state=online") == 2
}

// Addrs returns the addresses of the Sentinels.
func (s *Sentinels) Addrs() []string { return addrs(s.Watchers) }

// URL returns the value of semserver's --redis flag for this deployment.
func (s *Sentinels) URL() string {
	return "redis-sentinel://" + strings.Join(s.Addrs(), ",") + "/" + Master
}

// Leader returns the current master, according to the first Sentinel that replies.
func (s *Sentinels) Leader() (*Server, error) {
	for _, w := range s.Watchers {
		reply, err := w.Do("SENTINEL", "get-master-addr-by-name", Master)
		parts, ok := reply.([]any)
		if err != nil || !ok {
			continue
		}
		return find(s.Servers, fmt.Sprintf("%s:%s", parts...))
	}
	return nil, errors.New("no Sentinel reports a master")
}

// Moved waits until a server other than old is the master.
func (s *Sentinels) Moved(old *Server) error {
	return waitFor("a new master", func() bool {
		now, err := s.Leader()
		return err == nil && now != old && now.Field("role") == "master"
	})
}

// KeepMaster stops the Sentinels from starting a failover. All of them must be running.
//
// Call it after the last intended failover, or a stall of the machine can cause another.
func (s *Sentinels) KeepMaster(t testing.TB) {
	t.Helper()
	for _, w := range s.Watchers {
		w.MustDo(t, "SENTINEL", "SET", Master, "down-after-milliseconds", time.Hour.Milliseconds())
	}
}

func addrs(servers []*Server) []string {
	var all []string
	for _, s := range servers {
		all = append(all, s.Addr)
	}
	return all
}

func find(servers []*Server, addr string) (*Server, error) {
	for _, s := range servers {
		if s.Addr == addr {
			return s, nil
		}
	}
	return nil, fmt.Errorf("unknown server %s", addr)
}
