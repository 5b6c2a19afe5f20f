package main

import (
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
