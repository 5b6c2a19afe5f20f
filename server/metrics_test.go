package server

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func gatherMetrics(t *testing.T, reg *prometheus.Registry) map[string]float64 {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			name := strings.TrimPrefix(f.GetName(), "semserver_")
			for _, l := range m.Label {
				name += " " + l.GetValue()
			}
			all[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return all
}

// waitForMetrics waits until the metrics have all the wanted values at once.
// metric returns the value of one series, by its name in gatherMetrics.
func (r *testServer) metric(t *testing.T, name string) float64 {
	return gatherMetrics(t, r.cfg.Registerer.(*prometheus.Registry))[name]
}

func waitForMetrics(t *testing.T, reg *prometheus.Registry, want map[string]float64) {
	t.Helper()
	testutil.Await(t, func() error {
		got := gatherMetrics(t, reg)
		var mismatches []error
		for name, value := range want {
			if got[name] != value {
				mismatches = append(mismatches, fmt.Errorf("%s: got %v, want %v", name, got[name], value))
			}
		}
		return errors.Join(mismatches...)
	})
}

func TestMetrics(t *testing.T) {
	reg := prometheus.NewRegistry()
	r := start(t, func(c *Config) { c.Registerer = reg })
	a := r.dial(t)
	for _, cmd := range []string{
		"SEM.CREATE k 1", "SEM.ACQUIRE k HOLDER a", "SEM.ACQUIRE k HOLDER a", "SEM.ACQUIRE k HOLDER x", "SEM.ACQUIRE k HOLDER y WAIT 1",
		"SEM.ACQUIRE nowhere", "SEM.RENEW k a LEASE 5", "SEM.RELEASE k unknown", "SEM.ACQUIRE k WAIT x", "NOSUCH",
	} {
		a.do(cmd)
	}
	b := r.dial(t).send("SEM.ACQUIRE k HOLDER b WAIT 60000")
	r.waitFor(t, "k", 1, 1)
	waitForMetrics(t, reg, map[string]float64{"waiting_requests": 1})
	gone := r.dial(t).send("SEM.ACQUIRE k HOLDER gone WAIT 60000")
	r.waitFor(t, "k", 1, 2)
	gone.Close()
	r.waitFor(t, "k", 1, 1)
	a.do("SEM.RELEASE k a")
	b.reply()

	// No reply tells when the server has finished with the closed connection, so wait for the metrics to settle.
	waitForMetrics(t, reg, map[string]float64{
		"grants_total immediate": 1, "grants_total replayed": 1, "grants_total waited": 1,
		"errors_total NOPERMIT": 3, "errors_total NOSEM": 1, "errors_total ERR": 2,
		"releases_total": 1, "renewals_total": 1, "waiting_requests": 0, "waiter_disconnects_total": 1, "grants_revoked_total": 0,
		"acquire_wait_seconds granted": 1, "acquire_wait_seconds not_granted": 2, "connections": 2,
		"commands_total sem.acquire": 8, "commands_total sem.release": 2, "commands_total ping": 0,
	})
}
