package main

import "testing"

func TestCapClients(t *testing.T) {
	for _, c := range []struct {
		args              string
		limit             uint64
		clients, warnings int
	}{
		{"", 0, 20000, 0},
		{"", 1 << 63, 20000, 0},
		{"", 22970, 19999, 0},
		{"", 11541, 9999, 1},
		{"", 256, 128, 1},
		{"", 1, 1, 1},
		{"--max-clients=30000", 22971, 20000, 1},
		{"--join=a:1", 22971, 19744, 0},
	} {
		cfg, log := mustLoad(t, c.args)
		cfg.capClients(c.limit)
		if cfg.server.MaxClients != c.clients || log.Count("WARN") != c.warnings {
			t.Errorf("%+v: got %d clients and log %q", c, cfg.server.MaxClients, log)
		}
	}
}
