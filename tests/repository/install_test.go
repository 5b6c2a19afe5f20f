package repository

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// stubs replace the commands that tools/install must not run for real. They work in the directory $MACHINE.
var stubs = map[string]string{
	"id":       `echo "$USER_ID"`,
	"sudo":     `touch "$MACHINE/sudo-called"; shift; exec "$@"`,
	"dpkg-deb": `mkdir -p "$3/usr/bin" && cp "$MACHINE/unpacked" "$3/usr/bin/redis-server"`,
	"apt-get":  `case $* in install*) cp "$MACHINE/installed" "$MACHINE/bin/redis-server" ;; esac`,
	"dnf":      `cp "$MACHINE/installed" "$MACHINE/bin/redis-server"`,
	"brew":     `cp "$MACHINE/installed" "$MACHINE/bin/redis-server"`,
}

// newMachine returns a directory with a copy of tools/install, and a bin directory that has this package manager and
// no Redis.
func newMachine(t *testing.T, manager string) string {
	t.Helper()
	dir := t.TempDir()
	script, err := os.ReadFile("../../tools/install")
	if err != nil {
		t.Fatal(err)
	}
	writeExecutable(t, filepath.Join(dir, "tools/install"), string(script))

	for _, name := range []string{"id", "sudo", "dpkg-deb", manager} {
		writeExecutable(t, filepath.Join(dir, "bin", name), "#!/bin/sh\n"+stubs[name])
	}
	for _, how := range []string{"installed", "unpacked"} {
		writeExecutable(t, filepath.Join(dir, how), "#!/bin/sh\necho "+how)
	}

	for _, name := range strings.Fields("bash cat chmod cp dirname echo mkdir rm sh sort touch xargs") {
		path, err := exec.LookPath(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(path, filepath.Join(dir, "bin", name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func writeExecutable(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
}

func TestInstallCallsSudoUnaskedOnlyInCI(t *testing.T) {
	for _, c := range []struct {
		name     string
		manager  string
		env      []string
		want     string // the last line of output
		wantSudo bool
	}{
		{name: "root", manager: "apt-get", env: []string{"USER_ID=0"}, want: "installed"},
		{name: "CI", manager: "apt-get", env: []string{"USER_ID=1000", "CI=true"}, want: "installed", wantSudo: true},
		{name: "Debian", manager: "apt-get", env: []string{"USER_ID=1000"}, want: "unpacked"},
		{name: "Homebrew", manager: "brew", env: []string{"USER_ID=1000"}, want: "installed"},
		{
			name: "Fedora", manager: "dnf", env: []string{"USER_ID=1000"},
			want: "missing test dependencies (redis-server): run as root: dnf install -y -q redis",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := newMachine(t, c.manager)
			command := exec.Command("sh", "-c", "tools/install redis-server && redis-server")
			command.Dir = dir
			command.Env = append(c.env, "MACHINE="+dir, "PATH="+dir+"/.cache/bin:"+dir+"/bin")
			command.Stdin = strings.NewReader("y\n") // input that is not a terminal gives no consent

			output, err := command.CombinedOutput()
			if !strings.HasSuffix(string(output), c.want+"\n") {
				t.Errorf("got %q (error %v), want it to end with %q", output, err, c.want)
			}

			_, err = os.Stat(filepath.Join(dir, "sudo-called"))
			if gotSudo := err == nil; gotSudo != c.wantSudo {
				t.Errorf("called sudo: got %v, want %v", gotSudo, c.wantSudo)
			}
		})
	}
}
