package server

import (
	"strings"
	"testing"
	"time"
)

func TestValidate(t *testing.T) {
	if err := DefaultConfig().Validate(); err != nil {
		t.Errorf("default configuration: %v", err)
	}
	for want, change := range map[string]func(*Config){
		"--max-wait must be":                func(c *Config) { c.MaxWait = -1 },
		"--max-clients must be":             func(c *Config) { c.MaxClients = 0 },
		"30s is longer than --max-lease 1s": func(c *Config) { c.MaxLease = time.Second },
	} {
		if err := testConfig(change).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error containing %q", err, want)
		}
	}
}
