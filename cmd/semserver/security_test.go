package main

import (
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
)

func TestPasswordVariableAppliesUnlessThereIsAFile(t *testing.T) {
	const accepted, rejected = "+OK\r\n+OK\r\n", "-WRONGPASS"
	file := writeFile(t, "from-file")
	for _, c := range []struct{ args, variable, file string }{
		{"", accepted, rejected},
		{"--old-password-file=" + file, accepted, accepted},
		{"--password-file=" + file, rejected, accepted},
		{"--config=" + writeFile(t, "password-file: "+file), rejected, accepted},
		{"--acl-file=" + writeFile(t, "user default on >from-file ~* +@all"), rejected, accepted},
	} {
		socket := testutil.SocketPath(t)
		a := mustStart(t, c.args+" --unix="+socket+" --data-dir="+t.TempDir(), "SEMSERVER_PASSWORD=from-variable", "SEMSERVER_PASSWORD_FILE=")
		a.reload()

		wantResponse(t, "unix", socket, "SEM.DELETE s\r\nQUIT\r\n", "-NOAUTH")
		wantResponse(t, "unix", socket, "AUTH from-variable\r\nQUIT\r\n", c.variable)
		wantResponse(t, "unix", socket, "AUTH from-file\r\nQUIT\r\n", c.file)
		equal(t, "shutdown", a.shutdown(), nil)
	}
}

func TestPasswordVariableIsChecked(t *testing.T) {
	wantError(t, "SEMSERVER_PASSWORD: the password starts or ends with white space", "", "SEMSERVER_PASSWORD=hunter2\n")

	c, _ := mustLoad(t, "", "SEMSERVER_PASSWORD=")
	equal(t, "users with an empty variable", c.server.Users, nil)
}

func TestFileBesideThePasswordVariableIsReloaded(t *testing.T) {
	file := writeFile(t, "secret")
	c, _ := mustLoad(t, "--metrics-password-file="+file, "SEMSERVER_PASSWORD=other")
	equal(t, "watched file", c.server.Users.File(), file)
	equal(t, "reload", c.server.Users.Reload(), nil)
	equal(t, "anonymous access", c.server.Users.AllowsAnonymous(), false)
}

func TestOpenPeerPortIsRejectedIfClientsAreRestricted(t *testing.T) {
	password := writeFile(t, "hunter2")
	config := writeFile(t, "password-file: "+password)
	files := testutil.NewAuthority(t).Issue(t, "a")
	secret := " --cluster-secret-file=" + writeFile(t, strings.Repeat("s", 32))

	for _, c := range []struct{ args, env, source string }{
		{args: "--password-file=" + password, source: "--password-file"},
		{args: "--config=" + config, source: "password-file in " + config},
		{env: "SEMSERVER_PASSWORD_FILE=" + password, source: "SEMSERVER_PASSWORD_FILE"},
		{env: "SEMSERVER_PASSWORD=hunter2", source: "SEMSERVER_PASSWORD"},
		{args: "--acl-file=" + writeFile(t, "user default on nopass ~* +@read"), source: "--acl-file"},
		{args: tlsArgs(files) + "--tls-client-ca=" + files.Authority, source: "--tls-client-ca"},
		{args: "--listen= --unix=socket", source: "--unix"},
	} {
		mustLoad(t, c.args, c.env) // a single node has no peer port

		for _, port := range []string{" --join=a:1", " --bootstrap-expect=1", " --peer-listen=127.0.0.1:1"} {
			wantError(t, c.source+"; give all nodes the same --cluster-secret-file", c.args+port, c.env)
			mustLoad(t, c.args+port+secret, c.env)
			mustLoad(t, c.args+port+" --plain-peers", c.env)
		}
	}
}
