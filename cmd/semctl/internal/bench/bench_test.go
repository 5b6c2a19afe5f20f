package bench

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/semservertest"
)

func workload(addrs ...string) Config {
	return Config{Servers: client.Config{Addrs: addrs}, Clients: 4, Pipeline: 1, Semaphores: 1, Requests: 100}
}

func TestRun(t *testing.T) {
	for name, tt := range map[string]struct {
		change                     func(*Config)
		granted, refused, released int64
	}{
		"pipelined":     {func(c *Config) { c.Pipeline, c.Semaphores = 8, 2 }, 100, 0, 100},
		"contended":     {func(c *Config) { c.Capacity, c.Wait = 1, time.Minute }, 100, 0, 100},
		"acquires only": {func(c *Config) { c.Capacity, c.AcquiresOnly = 30, true }, 30, 70, 0},
		"rate":          {func(c *Config) { c.Rate = 1000 }, 100, 0, 100},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := workload(semservertest.Start(t))
			tt.change(&cfg)
			r, err := Run(t.Context(), cfg)
			if s := r.Total; err != nil || s.Granted != tt.granted || s.Refused != tt.refused || s.Release.Count != tt.released || r.PeakHeld > r.Capacity {
				t.Errorf("Run = %+v, %v", r, err)
			}
			if cfg.Rate > 0 && r.Total.PerSecond > 1.1*cfg.Rate {
				t.Errorf("rate = %v, want at most %v", r.Total.PerSecond, cfg.Rate)
			}
			c, _ := client.New(cfg.Servers)
			defer c.Close()
			for name, err := range c.Names(t.Context(), "*") {
				t.Errorf("semaphore %q was not deleted (%v)", name, err)
			}
		})
	}
}

func TestFailedSetupDeletesItsSemaphores(t *testing.T) {
	s := testutil.Serve(t, testutil.Replies("+OK\r\n", "-ERR too many semaphores\r\n", ":1\r\n"))
	cfg := workload(s.Addr())
	cfg.Semaphores = 2

	_, err := Run(t.Context(), cfg)
	if err == nil || !strings.Contains(err.Error(), "too many semaphores") {
		t.Errorf("error = %v, want that of the setup", err)
	}
	if got := strings.Join(s.Commands(), "\n"); strings.Count(got, "SEM.DELETE") != 2 {
		t.Errorf("want a SEM.DELETE for each semaphore, got:\n%s", got)
	}
}

func TestRunFailsOver(t *testing.T) {
	r, err := Run(t.Context(), workload("/missing", semservertest.Start(t)))
	if err != nil || r.Addrs[0].Errors["connection"] != 2 || r.Addrs[1].Granted != 100 {
		t.Errorf("Run = %+v, %v; want 2 errors on the first server and all grants on the second", r, err)
	}
}

func TestRunDetectsExceededCapacity(t *testing.T) {
	cfg := workload(testutil.Serve(t, testutil.Replies(":1\r\n")).Addr())
	cfg.Capacity, cfg.Pipeline = 1, 2
	if r, err := Run(t.Context(), cfg); err != nil || r.PeakHeld < 2 {
		t.Errorf("PeakHeld = %d, %v; want at least 2", r.PeakHeld, err)
	}
}

func TestCancelInterruptsBlockedClients(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cfg := workload(testutil.Serve(t, func(args []string) string {
		if args[0] == "SEM.ACQUIRE" {
			cancel()
			return ""
		}
		return "+OK\r\n"
	}).Addr())
	cfg.Wait = time.Hour
	if _, err := Run(ctx, cfg); err == nil || !strings.Contains(err.Error(), "no request completed") {
		t.Errorf("Run = %v, want no request completed", err)
	}
}

func TestValidate(t *testing.T) {
	for flag, change := range map[string]func(*Config){
		"--clients":  func(c *Config) { c.Clients = 0 },
		"--rate":     func(c *Config) { c.Rate = -1 },
		"--for":      func(c *Config) { c.Requests = 0 },
		"--pipeline": func(c *Config) { c.Wait, c.Pipeline = time.Second, 2 },
		"--redis":    func(c *Config) { c.Redis, c.Capacity = true, 1<<40 },
	} {
		cfg := workload("localhost")
		change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("Validate = %v, want an error about %s", err, flag)
		}
	}
}
