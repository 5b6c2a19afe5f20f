package main

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// reloadWith replaces a file, reloads the configuration, and checks what that has logged.
func reloadWith(t *testing.T, a *app, path, text string, want ...string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var log testutil.LogBuffer
	a.cfg.log = slog.New(slog.NewTextHandler(&log, nil))

	a.reloadConfig()

	for _, part := range want {
		if log.Count(part) != 1 {
			t.Errorf("%q: got the log %q, want it to contain %q", text, &log, part)
		}
	}
	return log.String()
}

func TestReloadAppliesTheLogLevelAndNamesTheOtherChanges(t *testing.T) {
	file := writeFile(t, "hold: 3s\nmax-waiters: 7")
	cfg, _ := mustLoad(t, "--config="+file)
	a := newApp(cfg)

	const edited = "log-level: debug\nhold: 4s\nmax-wait: 1m"
	reloadWith(t, a, file, edited, "changed=[log-level]", `settings="[hold max-wait max-waiters]"`)
	equal(t, "level", cfg.level.Level(), slog.LevelDebug)
	reloadWith(t, a, file, edited, "changed=[]", `settings="[hold max-wait max-waiters]"`)

	log := reloadWith(t, a, file, "max-waiters: '7' # as before\nhold: 3s", "changed=[log-level]")
	equal(t, "level without the key", cfg.level.Level(), slog.LevelInfo)
	equal(t, "restart needed", strings.Contains(log, "restart"), false)
}

func TestReloadOfAnInvalidFileChangesNothing(t *testing.T) {
	file := writeFile(t, "{}")
	cfg, _ := mustLoad(t, "--config="+file)
	for _, mistake := range []string{"hold: 5", "hlod: 5s", "[", "max-buffer-bytes: 1", "redis: hunter2", "join: redis://:hunter2@h"} {
		log := reloadWith(t, newApp(cfg), file, "log-level: debug\n"+mistake, `level=ERROR msg="configuration not reloaded`)
		equal(t, mistake, cfg.level.Level(), slog.LevelInfo)
		equal(t, "password in the log", strings.Contains(log, "hunter2"), false)
	}
}

func TestReloadRefusesALargeMistakeBriefly(t *testing.T) {
	file := writeFile(t, "{}")
	cfg, _ := mustLoad(t, "--config="+file)
	templates := []byte("semaphores:")
	for i := range 3000 {
		templates = fmt.Appendf(templates, "\n- match: t%d", i)
	}
	long := strings.Repeat("é", 50_000)
	for want, mistake := range map[string]string{
		"line 2: semaphores is given twice": strings.Repeat("semaphores: []\n", 300),
		"at most 1000 templates":            string(templates),
		"unknown setting":                   "? " + long + "\n: 1",
		"expected a duration":               "hold: " + long,
		"write the full path":               "data-dir: ~" + long,
	} {
		log := reloadWith(t, newApp(cfg), file, mistake, "configuration not reloaded", want)
		if len(log) > maxErrorBytes {
			t.Errorf("%s: got a log of %d bytes", want, len(log))
		}
	}
}

func TestReloadOfAnEmptyFileKeepsTheTemplates(t *testing.T) {
	file := writeFile(t, "# generated")
	running := mustStart(t, "--data-dir="+t.TempDir())
	defer running.shutdown()

	// reloadWith replaces the logger, which the goroutines of a running app read.
	cfg, _ := mustLoad(t, "--config="+file)
	a := newApp(cfg)
	a.server = running.server

	const templates = "semaphores: [{match: a, capacity: 2}]"
	reloadWith(t, a, file, templates, "changed=[semaphores]")
	for _, empty := range []string{"", " \r\n", "# generated\n", "\ufeff", "---\n", "null"} {
		reloadWith(t, a, file, empty, "not reloaded", "write {}")
	}
	reloadWith(t, a, file, templates, "changed=[]")

	reloadWith(t, a, file, "{}", "changed=[semaphores]")
	reloadWith(t, a, file, "# generated", "changed=[]")
}

func TestReloadKeepsThePrecedenceOfFlags(t *testing.T) {
	file := writeFile(t, "{}")
	cfg, _ := mustLoad(t, "--log-level=warn --config="+file)
	reloadWith(t, newApp(cfg), file, "log-level: debug", "changed=[]")
	equal(t, "level", cfg.level.Level(), slog.LevelWarn)
}

func TestReloadReportsAChangedClusterSecret(t *testing.T) {
	file := writeFile(t, strings.Repeat("a", 32))
	cfg, _ := mustLoad(t, "--join=a:1 --cluster-secret-file="+file)
	reloadWith(t, newApp(cfg), file, strings.Repeat("b", 32), "settings=[cluster-secret-file]")
}

func TestReloadDoesNotReadAPipeAgain(t *testing.T) {
	cfg, _ := mustLoad(t, "--config="+os.DevNull)
	reloadWith(t, newApp(cfg), os.DevNull, "", "can be read only once")
}
