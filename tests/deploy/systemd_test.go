//go:build deploy && linux

package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/tests/deploy/internal/drill"
)

const (
	unitDir         = "../../deploy/systemd/"
	settingsFile    = "/etc/semserver/semserver.yaml"
	machinePassword = "the first password"
)

// machine imitates a machine with our package. It has this machine's /usr, so our programs are in /opt/bin. Of a unit,
// it applies ExecStart, ExecReload, Environment, StateDirectory, RuntimeDirectory and the read-only root.
type machine struct {
	*container
	name    string
	journal testutil.LogBuffer

	mu     sync.Mutex
	server *daemon // nil while semserver.service is stopped
	timer  bool    // semserver-backup.timer is started
}

// newMachine returns a machine on which no server runs yet.
func newMachine(t *testing.T, name string, routine bool) *machine {
	m := &machine{container: newEmptyContainer(t), name: name}
	standIns := serveStandIns(t, m.commands())
	self := must(os.Executable())

	for _, dir := range []string{"/usr", "/bin", "/lib", "/lib64", standIns, filepath.Dir(self)} {
		m.mount("--ro-bind-try", dir, dir)
	}
	m.mount("--ro-bind", "../../bin", "/opt/bin")
	mustShell(`mkdir $0/dev $0/root`, m.root)
	m.options = append(m.options, "--dev", "/dev", "--unshare-uts", "--hostname", name)
	m.setenv("PATH", standIns+":/opt/bin:/usr/bin:/bin")
	m.setenv(standInSocket, standIns+"/socket")
	m.write("/etc/passwd", "semserver:x:0:0::/:\n") // the user namespace has only one ID
	m.write(settingsFile, readFile(unitDir+"semserver.yaml"))
	for _, unit := range []string{"semserver.service", "semserver-backup.service"} {
		os.MkdirAll(m.root+stateDirectory(unit), 0o700)
	}

	t.Cleanup(func() {
		m.stop(syscall.SIGKILL)
		drill.CheckLog(t, name, &m.journal, routine)
	})
	return m
}

// configure enables the settings for a cluster that the package's file suggests.
func (m *machine) configure(peers []*machine) {
	var join []string
	for _, peer := range peers {
		join = append(join, peer.ip+":7361")
	}
	settings := readFile(m.root + settingsFile)
	settings = regexp.MustCompile(`(?m)^#(listen|password-file|bootstrap-expect|cluster-secret-file):`).ReplaceAllString(settings, "$1:")
	settings += fmt.Sprintf("peer-listen: %s:7361\njoin: %s\nhttp: 0.0.0.0:7362\n", m.ip, strings.Join(join, ","))

	m.write(settingsFile, settings)
	m.write("/etc/semserver/password", machinePassword)
	m.write("/etc/semserver/cluster-secret", strings.Repeat("s", 32))
}

// Bash returns root's shell.
func (m *machine) Bash(args ...string) *exec.Cmd {
	writable := m.with("--chdir", "/root")
	for _, dir := range []string{"/etc", "/var", "/root"} {
		writable.mount("--bind", m.root+dir, dir)
	}
	return writable.command("bash", args...)
}

// commands returns the stand-ins for systemctl and journalctl.
func (m *machine) commands() []command {
	do := func(action func()) func([]string, []byte) (string, error) {
		return func([]string, []byte) (string, error) {
			action()
			return "", nil
		}
	}
	return []command{
		{`systemctl (?:start|enable --now) semserver`, do(m.start)},
		{`systemctl (?:stop|disable --now) semserver`, do(func() { m.stop(syscall.SIGTERM) })},
		{`systemctl restart semserver`, do(func() {
			m.stop(syscall.SIGTERM)
			m.start()
		})},
		{`systemctl reload semserver`, m.reload},
		{`systemctl enable --now semserver-backup\.timer`, do(func() { m.setTimer(true) })},
		{`systemctl disable --now semserver-backup\.timer`, do(func() { m.setTimer(false) })},
		{`systemctl start (semserver-backup\.service)`, func(args []string, _ []byte) (string, error) {
			c, argv := m.service(args[0])
			return drill.Output(c.command(argv[0], argv[1:]...))
		}},
		{`journalctl -u semserver`, func([]string, []byte) (string, error) { return m.journal.String(), nil }},
	}
}

// unitSetting returns the value of a setting of a unit, or "".
func unitSetting(unit, name string) string {
	_, rest, _ := strings.Cut(readFile(unitDir+unit), "\n"+name+"=")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

func stateDirectory(unit string) string { return "/var/lib/" + unitSetting(unit, "StateDirectory") }

// service returns the sandbox and the command line of a unit.
func (m *machine) service(unit string) (*container, []string) {
	c := m.with("--bind", m.root+stateDirectory(unit), stateDirectory(unit))
	if name := unitSetting(unit, "RuntimeDirectory"); name != "" {
		c.mount("--bind", m.root+"/run/"+name, "/run/"+name)
	}
	for variable := range strings.FieldsSeq(unitSetting(unit, "Environment")) {
		name, value, _ := strings.Cut(variable, "=")
		c.setenv(name, value)
	}
	return c, []string{"sh", "-c", "exec " + strings.Replace(unitSetting(unit, "ExecStart"), "/usr/bin/", "/opt/bin/", 1)}
}

func (m *machine) start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.server == nil {
		c, argv := m.service("semserver.service")
		m.server = startDaemon(c, argv, "http://"+m.ip+":7362/readyz", &m.journal)
	}
}

func (m *machine) stop(signal syscall.Signal) {
	m.mu.Lock()
	server := m.server
	m.server = nil
	m.mu.Unlock()
	if server != nil {
		server.stop(signal)
	}
}

func (m *machine) reload([]string, []byte) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.server == nil || m.server.pid.Load() == 0 {
		return "", errors.New("semserver.service is not active")
	}
	cmd := exec.Command("sh", "-c", unitSetting("semserver.service", "ExecReload"))
	cmd.Env = []string{fmt.Sprint("MAINPID=", m.server.pid.Load())}
	return drill.Output(cmd)
}

func (m *machine) setTimer(started bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.timer = started
}

func (m *machine) timerStarted() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.timer
}

func (m *machine) ready() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.server != nil && m.server.ready()
}

// damageDisks kills the servers of some machines at once, and destroys their logs.
func damageDisks(machines ...*machine) {
	var wg sync.WaitGroup
	for _, m := range machines {
		wg.Go(func() {
			m.stop(syscall.SIGKILL)
			mustShell(`rm -r "$0"/wal`, m.root+stateDirectory("semserver.service"))
		})
	}
	wg.Wait()
}

// copyTo copies a file to the same path on other machines.
func (m *machine) copyTo(path string, others ...*machine) {
	for _, other := range others {
		other.write(path, readFile(m.root+path))
	}
}
