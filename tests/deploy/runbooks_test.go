//go:build deploy && linux

package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/docpage"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/tests/deploy/internal/drill"
)

// systemdDrill forms a cluster of the first three of five machines, and starts the clients.
func systemdDrill(t *testing.T, routine bool) ([]*machine, *drill.Load) {
	t.Parallel()
	var machines []*machine
	for i := range 5 {
		machines = append(machines, newMachine(t, fmt.Sprint("node-", i+1), routine))
	}
	for _, m := range machines {
		m.configure(machines[:3])
	}
	for _, m := range machines[:3] {
		m.start()
	}

	ip := serveVirtualAddress(t, func() (addrs []string) {
		for _, m := range machines {
			if m.ready() {
				addrs = append(addrs, m.ip+":7360")
			}
		}
		return addrs
	})
	l := drill.StartLoad(t, ip+":7360", machinePassword, routine)
	l.AwaitVoters(3)
	return machines, l
}

func TestSystemdBackupSurvivesLossOfAllDisks(t *testing.T) { restoreBackup(t, damageDisks) }

// The operator also runs the steps that such a cluster does not need.
func TestSystemdRestoresIntoAWorkingCluster(t *testing.T) { restoreBackup(t, func(...*machine) {}) }

// restoreBackup takes a backup, lets an incident happen to all nodes, and runs each step of the restore node by node.
func restoreBackup(t *testing.T, incident func(...*machine)) {
	m, l := systemdDrill(t, drill.Incident)
	drill.OpenRunbook(t, "Schedule backups", "systemd").Next(m[0], m[1], m[2])
	l.ChangeAfterBackup()

	incident(m[0], m[1], m[2])

	restore := drill.OpenRunbook(t, "Restore a backup", "systemd")
	restore.UseFrom(restore.Next(m[0], m[1], m[2]), drill.BackupName)
	restore.Next(m[0], m[1], m[2])
	restore.Next(m[0], m[1], m[2])
	drill.Paste(t, m[2], "systemctl start semserver-backup.service") // the timer fires on the empty cluster
	restore.Next(m[2])
	l.WantIntact(3)
}

func TestSystemdRunbooksReachTheLocalNode(t *testing.T) {
	t.Parallel()
	const password = "password-file: /etc/semserver/password\n"
	for name, settings := range map[string]string{
		"no password": "",
		"one address": password + "listen: ADDRESS:7360\n",
		"TLS":         password + "tls-cert: /etc/semserver/server.pem\ntls-key: /etc/semserver/server.key\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t, "node-1", drill.Routine)
			m.write(settingsFile, readFile(m.root+settingsFile)+strings.ReplaceAll(settings, "ADDRESS", m.ip))
			if strings.Contains(settings, password) {
				m.write("/etc/semserver/password", machinePassword)
			}
			files := testutil.NewAuthority(t).Issue(t, "a.example")
			m.write("/etc/semserver/server.pem", readFile(files.Certificate))
			m.write("/etc/semserver/server.key", readFile(files.Key))

			drill.OpenRunbook(t, "Replace a node", "systemd").Next(m) // starts the server, and calls semctl
			drill.OpenRunbook(t, "Schedule backups", "systemd").Next(m)
		})
	}
}

func TestSystemdRecoversFromLossOfTwoDisks(t *testing.T) {
	m, l := systemdDrill(t, drill.Incident)
	l.AwaitReplication()
	before := m[0].journal.Count("no quorum")
	damageDisks(m[1], m[2])
	must(0, drill.WaitUntil("the quorum is lost", func() bool { return m[0].journal.Count("no quorum") > before }))

	r := drill.OpenRunbook(t, "Recover from a lost quorum", "systemd")
	r.UseFrom(r.Next(m[0]), drill.RecoveryPoint)
	r.Next(m[1], m[2])
	r.Next(m[0])
	r.Next(m[1], m[2])
	l.WantIntact(3)
}

// It replaces the damaged node, and then the other two without a pause.
func TestSystemdReplacesNodes(t *testing.T) {
	m, l := systemdDrill(t, drill.Routine)
	damageDisks(m[2])
	drill.OpenRunbook(t, "Replace a node", "systemd").Next(m[2], m[1], m[0])
	l.WantIntact(3)
}

// The nodes restart with the same binary, so this tests only the order of the steps.
func TestSystemdUpgradesNodeByNode(t *testing.T) {
	m, l := systemdDrill(t, drill.Routine)
	restart := docpage.CoveredBlocks(t, drill.Path("docs/operation/install.md"), 1)[0]
	for _, node := range m[:3] {
		drill.Paste(t, node, restart)
	}
	l.WantIntact(3)
}

func TestSystemdScales(t *testing.T) {
	m, l := systemdDrill(t, drill.Routine)
	r := drill.OpenRunbook(t, "Scale", "systemd")
	r.Next(m[0], m[1], m[2], m[3], m[4])
	r.Next(m[3], m[4])
	l.WantIntact(5)

	m[4].setTimer(true)
	r.Next(m[0])
	r.Next(m[3], m[4])
	if m[4].timerStarted() {
		t.Error("a removed machine still tries to take backups")
	}
	r.Next(m[0], m[1], m[2])
	l.WantIntact(3)
}

func TestSystemdChangesPassword(t *testing.T) {
	m, l := systemdDrill(t, drill.Routine)
	r := drill.OpenRunbook(t, "Change the password", "systemd")
	r.Next(m[0])
	m[0].copyTo("/root/new-password", m[1], m[2])
	r.Next(m[0], m[1], m[2])
	l.WantIntact(3) // with the old password

	l.UsePassword(readFile(m[0].root + "/root/new-password"))
	r.Next(m[0], m[1], m[2])
	l.WantIntact(3)
	if l.Accepts(machinePassword) {
		t.Error("the old password still works")
	}
}

func TestSystemdChangesClusterSecret(t *testing.T) {
	m, l := systemdDrill(t, drill.Incident)
	r := drill.OpenRunbook(t, "Change the cluster secret", "systemd")
	r.Next(m[0])
	m[0].copyTo("/root/new-secret", m[1], m[2])
	r.Next(m[0], m[1], m[2])
	l.WantIntact(3)
}
