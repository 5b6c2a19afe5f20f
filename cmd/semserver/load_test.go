package main

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/server"
)

func writeFile(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// mustLoad returns the configuration for space-separated arguments, and its log.
func mustLoad(t *testing.T, args string, env ...string) (*config, *testutil.LogBuffer) {
	t.Helper()
	log := new(testutil.LogBuffer)
	cfg, err := loadConfig(strings.Fields(args), env, log)
	if err != nil {
		t.Fatalf("%v %s: %v", env, args, err)
	}
	return cfg, log
}

// wantError checks that the configuration is rejected, and that the error does not reveal the password "hunter2".
func wantError(t *testing.T, want, args string, env ...string) {
	t.Helper()
	_, err := loadConfig(strings.Fields(args), env, io.Discard)
	if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("%v %s: got %v, want an error with %q", env, args, err, want)
	}
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\ngot  %+v\nwant %+v", what, got, want)
	}
}

func TestErrorNamesThePasswordFile(t *testing.T) {
	valid := "--password-file=" + writeFile(t, "hunter2")
	wantError(t, "--old-password-file: open ./nowhere", valid+" --old-password-file=./nowhere")
	wantError(t, "--metrics-password-file: the first line", valid+" --metrics-password-file="+writeFile(t, ""))
}

func TestEverySecretFileIsChecked(t *testing.T) {
	const sentinel = "--redis=redis-sentinel://h/m "
	valid := "--password-file=" + writeFile(t, "valid") + " "
	secret := strings.Repeat("hunter2", 5)
	const clusterSecret = "--join=a:1 --cluster-secret-file="
	passwords := []string{
		"--password-file=", valid + "--old-password-file=", valid + "--metrics-password-file=",
		sentinel + "--redis-password-file=", sentinel + "--redis-sentinel-password-file=",
	}

	for _, flag := range append(passwords, clusterSecret) {
		wantError(t, "like a comment", flag+writeFile(t, "# This file is managed by Puppet. DO NOT EDIT.\n"+secret))
		wantError(t, "not shown", flag+secret)
	}
	wantError(t, "not shown", "", "SEMSERVER_ACL_FILE=user default on >hunter2 ~* +@all")

	marked := "\ufeff" + secret + " "
	for _, flag := range passwords {
		wantError(t, "byte order mark", flag+writeFile(t, marked))
	}
	c, _ := mustLoad(t, clusterSecret+writeFile(t, marked))
	equal(t, "cluster secret", string(c.cluster.PeerSecurity.Secret), marked)
}

func TestPrecedence(t *testing.T) {
	file := "SEMSERVER_CONFIG=" + writeFile(t, "max-clients: 3\nmax-waiters: 3\nmax-semaphores: 3\njoin: file:3\nprotected-mode: no")
	c, _ := mustLoad(t, "--max-clients=1 --join=flag:1", file, "SEMSERVER_MAX_CLIENTS=2", "SEMSERVER_MAX_WAITERS=2", "SEMSERVER_JOIN=env:2")
	equal(t, "flag", c.server.MaxClients, 1)
	equal(t, "repeatable flag", c.cluster.Join, []string{"flag:1"})
	equal(t, "environment", c.server.Limits.MaxWaiters, 2)
	equal(t, "file", c.server.Limits.MaxSemaphores, 3)
	equal(t, "unquoted no", c.server.Protected, false)
	equal(t, "default", c.server.MaxWait, server.DefaultConfig().MaxWait)
}

func TestRepeatableSettings(t *testing.T) {
	for args, env := range map[string][]string{
		"--join a:1,b:2 --join=c:3 --metrics-match a,b* --metrics-match=c=d":                          nil,
		"--config " + writeFile(t, `{"join": ["a:1, b:2", "c:3"], "metrics-match": ["a,b*", "c=d"]}`): nil,
		"--config " + writeFile(t, "# empty"):                                                         {"SEMSERVER_JOIN=a:1,b:2 c:3", "SEMSERVER_METRICS_MATCH=a,b* c=d"},
	} {
		c, _ := mustLoad(t, args, env...)
		equal(t, args, c.cluster.Join, []string{"a:1", "b:2", "c:3"})
		equal(t, args, c.metrics.Patterns, []string{"a,b*", "c=d"})
	}
}

func TestFlagGivenTwiceIsRejected(t *testing.T) {
	wantError(t, "--max-clients is given twice", "--max-clients 1 --hold 1s --max-clients=2")
	wantError(t, "--protected-mode is given twice", "--protected-mode yes --protected-mode no")
	wantError(t, "--redis is given twice", "--redis redis://:hunter2@a --redis redis://:hunter2@b")
}

func TestBufferLimitIsASize(t *testing.T) {
	c, _ := mustLoad(t, "--max-buffer-bytes=2MiB")
	equal(t, "limit", *c.maxBufferBytes, 2<<20)
	wantError(t, "--max-buffer-bytes must be at least 1MiB", "--max-buffer-bytes=0")
}

func TestEnvironment(t *testing.T) {
	c, _ := mustLoad(t, "", "PATH=/bin", "SEMSERVER_EXPORT=1", "SEMSERVER_HELP=1", "SEMSERVER_HTTP=",
		"SEMSERVER_PORT=tcp://10.0.0.1:7360", "SEMSERVER_PORT_7360_TCP_ADDR=10.0.0.1", "SEMSERVER_METRICS_SERVICE_HOST=10.0.0.2")
	equal(t, "unknown variables", c.unknownEnv, []string{"SEMSERVER_EXPORT", "SEMSERVER_HELP"})
	equal(t, "empty variable", c.http, "")
	wantError(t, `SEMSERVER_HOLD: invalid value "5": expected a duration`, "", "SEMSERVER_HOLD=5")
}

func TestWrongNameOfAVariableStopsTheStart(t *testing.T) {
	password := "--password-file=" + writeFile(t, "secret")
	for _, c := range []struct{ wrong, right, args string }{
		{"REDIS_URL", "REDIS", "--redis=redis://h"},
		{"REDIS_HOST", "REDIS", "--config=" + writeFile(t, "redis: redis://h")},
		{"PEERS", "JOIN", "--join=a:1"},
		{"DATADIR", "DATA_DIR", "--data-dir=d"},
		{"DATA_PATH", "DATA_DIR", "--redis=redis://h"},
		{"REQUIREPASS", "PASSWORD", password},
		{"ACLFILE", "ACL_FILE", password},
		{"CONFIG_FILE", "CONFIG", "--config=" + writeFile(t, "{}")},
	} {
		name := envPrefix + c.wrong
		wantError(t, name+" is not a setting; use "+envPrefix+c.right+",", "", name+"=hunter2")
		mustLoad(t, c.args, name+"=hunter2")
		mustLoad(t, "", name+"=")
	}
	wantError(t, "SEMSERVER_DATADIR is not a setting", "", "SEMSERVER_DATADIR=d", "SEMSERVER_DATA_DIR="+imageDataDir)
	mustLoad(t, "", "SEMSERVER_DATADIR=d", "SEMSERVER_DATA_DIR=d", "SEMSERVER_PASS=p", "SEMSERVER_PASSWORD=p")
}

func TestVariablesOfKubernetesServicesAreIgnored(t *testing.T) {
	var env []string
	for _, service := range []string{"", "REDIS_", "PEERS_", "DATA_", "AUTH_"} {
		for _, suffix := range []string{"SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_REDIS", "PORT", "PORT_6379_TCP", "PORT_6379_TCP_ADDR"} {
			env = append(env, envPrefix+service+suffix+"=10.0.0.1")
		}
	}
	c, _ := mustLoad(t, "", env...)
	equal(t, "unknown variables", c.unknownEnv, nil)
}

func TestWordsAreTakenInAnyCase(t *testing.T) {
	c, _ := mustLoad(t, "--log-format=JSON --config="+writeFile(t, "log-level: WARN\nprotected-mode: No"))
	equal(t, "format", c.logFormat, "json")
	equal(t, "level", c.level.Level(), slog.LevelWarn)
	equal(t, "protected mode", c.server.Protected, false)
}

func TestFileTakesMerges(t *testing.T) {
	c, _ := mustLoad(t, "--config="+writeFile(t, `
defaults: &defaults {max-clients: 3, max-waiters: &few 3}
x-plans: [&small {capacity: 2}]
max-clients: 4
<<: *defaults
max-semaphores: *few
semaphores: [{<<: *small, match: a}]`))
	equal(t, "own key", c.server.MaxClients, 4)
	equal(t, "merged key", c.server.Limits.MaxWaiters, 3)
	equal(t, "alias", c.server.Limits.MaxSemaphores, 3)
	equal(t, "template", c.server.Templates[0].Template.Capacity.Value, 2)

	wantError(t, "expected a single value", "--config="+writeFile(t, "redis: &redis {url: a}"))
	wantError(t, `unknown key "hlod"`, "--config="+writeFile(t, "<<: {hlod: 1s}"))
	wantError(t, "cannot merge itself", "--config="+writeFile(t, "&root {<<: *root}"))
}

func TestInvalidFile(t *testing.T) {
	for text, want := range map[string]string{
		"max-client: 5":           `line 1: unknown setting "max-client"`,
		"{}\n---\nhold: 1s":       "single YAML document",
		"\n":                      "the file has no settings",
		"max-clients=5":           `line 1: expected keys and values`,
		"hold: 1s\n\tjoin: a":     "line 2: invalid YAML: found a tab character that violates indentation; indent with spaces",
		"semaphores:\n- match: *": "line 2: invalid YAML: did not find expected alphabetic or numeric character; put the pattern in quotes",
		"help: true":              "unknown setting",
		"config: other.yaml":      "unknown setting",
		"max-clients: [1, 2]":     "expected a single value",
		"listen:":                 "expected a single value",
		"join: [[a]]":             "expected a single value",
		"\nhold: soon":            `line 2: hold: invalid value "soon"`,
		"hold: 1s\nhold: 2s":      "line 2: hold is given twice, first on line 1",
	} {
		wantError(t, want, "--config "+writeFile(t, text))
	}
	wantError(t, "no such file", "--config /nowhere")
	wantError(t, "--config /dev/zero: the file is larger than 4 MiB", "--config /dev/zero")
}

func TestSettingsOfTheOtherModeAreRejected(t *testing.T) {
	const redis, image = "--redis=redis://h ", "SEMSERVER_DATA_DIR=/data"
	mustLoad(t, redis, image)
	wantError(t, "--data-dir applies to cluster mode", redis+"--data-dir=semserver-data", image)
	wantError(t, "--data-dir applies to cluster mode", redis+"--config "+writeFile(t, "data-dir: d"))
	wantError(t, "--join applies to cluster mode", redis, "SEMSERVER_JOIN=a:1")
	wantError(t, "--reconcile-grace requires --redis", "--reconcile-grace=5s")
	wantError(t, "--redis must not be empty", "", "SEMSERVER_REDIS=")
}

func TestClientVariablesDoNotDisturbServer(t *testing.T) {
	aclFile := writeFile(t, "user default on >secret ~* +@all\n")
	c, _ := mustLoad(t, "--acl-file="+aclFile, "SEMSERVER_ADDR=redis://app:secret@sem", "SEMSERVER_USER=app",
		"SEMSERVER_PASSWORD=secret", "SEMSERVER_PASSWORD_FILE=/of/a/client")
	equal(t, "unknown variables", len(c.unknownEnv), 0)
	equal(t, "password file", c.passwordFiles.Default, "")

	wantError(t, "cannot be combined", "--password-file=/of/the/server --acl-file="+aclFile)
}

// imageEnv returns the variables that the Dockerfile sets.
func imageEnv(t *testing.T) []string {
	dockerfile, err := os.ReadFile("../../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	_, env, _ := strings.Cut(string(dockerfile), "\nENV ")
	env, _, _ = strings.Cut(env, "\n\n")
	return strings.Fields(strings.ReplaceAll(env, `\`, ""))
}

func TestFileOverridesOnlyTheDefaultsOfTheImage(t *testing.T) {
	dir := t.TempDir()
	args := "--config " + writeFile(t, "listen: a:1\nhttp: ''\ndata-dir: "+dir)
	settings := func(c *config, _ *testutil.LogBuffer) []string { return []string{c.listen, c.http, c.cluster.DataDir} }

	equal(t, "without a file", settings(mustLoad(t, "", imageEnv(t)...)), []string{"0.0.0.0:7360", "0.0.0.0:7362", "/data"})
	equal(t, "in the image", settings(mustLoad(t, args, imageEnv(t)...)), []string{"a:1", "", dir})
	equal(t, "outside it", settings(mustLoad(t, args, "SEMSERVER_LISTEN=0.0.0.0:7360", "SEMSERVER_DATA_DIR=d")), []string{"0.0.0.0:7360", "", "d"})
}

func TestDataInTheDefaultDirectoryIsNotAbandoned(t *testing.T) {
	empty, used := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(used, "raft.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for dirs, refused := range map[[2]string]bool{{used, empty}: true, {used, used}: false, {empty, empty}: false, {empty, used}: false} {
		c, _ := mustLoad(t, "--data-dir="+dirs[1])
		equal(t, "refused", c.checkAbandonedData(dirs[0]) != nil, refused)
	}
}

func TestEmptyValueSwitchesNoLoginOff(t *testing.T) {
	aclFile := writeFile(t, "user default off\nuser app on >secret ~* +@all\n")
	c, _ := mustLoad(t, "--config "+writeFile(t, "acl-file: "+aclFile), "SEMSERVER_ACL_FILE=", "SEMSERVER_REDIS_PASSWORD_FILE=")
	equal(t, "ACL file", c.aclFile, aclFile)

	for _, name := range []string{"acl-file", "password-file", "tls-client-ca", "cluster-secret-file", "config"} {
		wantError(t, "must not be empty", "--"+name+"=")
	}
	wantError(t, "must not be empty", "--config "+writeFile(t, "password-file: ''"))
}

func TestAliasInAList(t *testing.T) {
	c, _ := mustLoad(t, "--config "+writeFile(t, "x-pattern: &pattern api*\nmetrics-match: [*pattern, db]"))
	equal(t, "patterns", c.metrics.Patterns, []string{"api*", "db"})
}
