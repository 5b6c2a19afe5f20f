package main

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

func TestTemplatesKeepTheOrderOfTheFile(t *testing.T) {
	file := writeFile(t, `
semaphores:
  - match: llm-*
    rate: 950/1m
  - {match: "*", capacity: 4}
`)
	c, _ := mustLoad(t, "--config="+file)

	settings := semaphore.Settings{Rate: semaphore.NewRate(950, time.Minute, 0)}
	equal(t, "templates", c.server.Templates, []command.TemplateRule{
		{Pattern: "llm-*", Template: &semaphore.Template{Settings: settings}},
		{Pattern: "*", Template: &semaphore.Template{Capacity: semaphore.SomeInt(4)}},
	})
}

func TestFlagsAndTemplatesTakeDays(t *testing.T) {
	file := writeFile(t, "semaphores: [{match: a, lease: 7d}]")
	c, _ := mustLoad(t, "--max-lease=7d --config="+file)

	equal(t, "--max-lease", c.server.MaxLease, 168*time.Hour)
	equal(t, "lease", c.server.Templates[0].Template.Settings.Lease.Value, 168*time.Hour)
}

func TestInvalidTemplateNamesItsLine(t *testing.T) {
	const redis = "--redis=redis://localhost"
	for _, tt := range []struct{ want, flags, entry string }{
		{`line 3: unknown key "rat"`, "", "{match: b, rat: 1/1s}"},
		{"line 3: a template cannot have a min-token", "", "{match: b, min-token: 5}"},
		{`line 3: template "b": lease 2m0s is longer than --max-lease 1m0s`, "--max-lease=1m", "{match: b, lease: 2m}"},
		{`line 3: template "ab": it would never apply, because "a*" comes first`, "", "{match: ab}"},
		{`line 3: template "b": group-limit, group-rate and group-budget are only available in cluster mode`, redis, "{match: b, group-limit: 1}"},
		{`line 3: template "b": group-limit`, redis, "{match: b, group-budget: 1/1m}"},
		{`line 3: template "b": the capacity can be at most 100000`, redis, "{match: b, capacity: 100001}"},
	} {
		wantError(t, tt.want, tt.flags+" --config="+writeFile(t, "semaphores:\n- match: a*\n- "+tt.entry))
	}
}

func TestReloadChecksTemplatesAgainstTheSettingsInEffect(t *testing.T) {
	file := writeFile(t, "max-lease: 1m")
	cfg, _ := mustLoad(t, "--config="+file)
	reloadWith(t, newApp(cfg), file, "max-lease: 1h\nsemaphores: [{match: a, lease: 2m}]", "not reloaded", "line 2", "--max-lease 1m0s")
}
