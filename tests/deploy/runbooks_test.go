//go:build deploy && linux

package deploy

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/testing/testutil"
)

// The examples in the runbooks that the operator replaces.
const (
	recoveryPoint = `[0-9a-f]{16}@\d+:\d+`
	backupName    = `semserver-[\w.:-]+\.backup`
)

// Whether a drill is a routine task, in which no request fails and no server logs an error.
const (
	routine  = true
	incident = false
)

// helmDrill installs the chart with its default values, and starts the clients.
func helmDrill(t *testing.T, routine bool) (*kubernetes, *load) {
	t.Parallel()
	k := newKubernetes(t, routine)
	k.install()
	return k, startLoad(t, k.serviceIP, k.secret(secretKey{"semserver", "password"}), routine)
}

// systemdDrill forms a cluster of the first three of five machines, and starts the clients.
func systemdDrill(t *testing.T, routine bool) ([]*machine, *load) {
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
	l := startLoad(t, ip, machinePassword, routine)
	l.awaitVoters(3)
	return machines, l
}

// changeAfterBackup makes changes that a restore must undo: a grant, a release and a new capacity.
func changeAfterBackup(l *load) {
	l.hold("forgotten")
	delete(l.holders, "forgotten")
	must(l.client.Release(l.t.Context(), "pool", "first", l.holders["first"]))
	must(l.client.Resize(l.t.Context(), "pool", 9, client.Settings{}))
}

// awaitLog waits until a server has logged a text more often than the given number of times.
func awaitLog(t *testing.T, log *testutil.LogBuffer, text string, before int) {
	t.Helper()
	if err := waitUntil("the log has "+text, func() bool { return log.Count(text) > before }); err != nil {
		t.Fatal(err)
	}
}

func TestHelmBackupSurvivesLossOfAllVolumes(t *testing.T) {
	k, l := helmDrill(t, incident)
	schedule := openRunbook(t, "Schedule backups", "Helm")
	schedule.next(k)
	schedule.next(k)
	if readFile(k.workDir+"/semserver.backup") == "" {
		t.Error("the backup on the operator's machine is empty")
	}
	changeAfterBackup(l)

	k.loseVolumes("semserver-0", "semserver-1", "semserver-2")

	restore := openRunbook(t, "Restore a backup", "Helm")
	restore.useFrom(restore.next(k), backupName)
	if !k.object("CronJob/semserver-backup").Spec.Suspend {
		t.Error("the CronJob is not suspended")
	}
	restore.next(k)
	restore.next(k)
	l.awaitProgress() // on the empty cluster
	restore.next(k)

	l.wantIntact(3)
	if k.object("CronJob/semserver-backup").Spec.Suspend {
		t.Error("the CronJob is still suspended")
	}
}

func TestSystemdBackupSurvivesLossOfAllDisks(t *testing.T) {
	m, l := systemdDrill(t, incident)
	openRunbook(t, "Schedule backups", "systemd").next(m[0], m[1], m[2])
	changeAfterBackup(l)

	damageDisks(m[0], m[1], m[2])

	restore := openRunbook(t, "Restore a backup", "systemd")
	restore.useFrom(restore.next(m[0], m[1], m[2]), backupName)
	restore.next(m[0], m[1], m[2])
	restore.next(m[2])
	restore.next(m[0], m[1], m[2])

	l.wantIntact(3)
	if !m[0].timerStarted() {
		t.Error("the timer is still stopped")
	}
}

func TestHelmRecoversFromLossOfTwoVolumes(t *testing.T) {
	k, l := helmDrill(t, incident)
	l.awaitReplication()
	survivor := k.pod("semserver-0")
	before := survivor.log.Count("no quorum")
	k.loseVolumes("semserver-1", "semserver-2")
	awaitLog(t, &survivor.log, "no quorum", before)

	r := openRunbook(t, "Recover from a lost quorum", "Helm")
	r.useFrom(r.next(k), recoveryPoint)
	r.next(k)

	// The empty pods form no cluster, even while the survivor is away.
	survivor.server.stop(syscall.SIGKILL)
	must(0, k.await("the pods exist again", func() bool { return len(k.pods) == 3 }))
	awaitLog(t, &k.pod("semserver-1").log, "waiting for", 0)
	awaitLog(t, &k.pod("semserver-2").log, "waiting for", 0)
	if ready := k.endpoints(); ready != nil {
		t.Errorf("%v are ready without the survivor", ready)
	}

	r.next(k)
	l.wantIntact(3)

	// All pods restart while the value is still set.
	run(t, k.bash("-ec", "kubectl delete pod semserver-0 semserver-1 semserver-2; kubectl rollout status statefulset/semserver"))
	l.wantIntact(3)

	r.next(k)
	l.wantIntact(3)
	if n := k.countInLogs("recovered as a one-node cluster"); n != 1 {
		t.Errorf("got %d recoveries, want 1", n)
	}
	if n := k.countInLogs("cluster formed"); n != 1 {
		t.Errorf("%d clusters have formed, want only the original one", n)
	}
}

func TestSystemdRecoversFromLossOfTwoDisks(t *testing.T) {
	m, l := systemdDrill(t, incident)
	l.awaitReplication()
	before := m[0].journal.Count("no quorum")
	damageDisks(m[1], m[2])
	awaitLog(t, &m[0].journal, "no quorum", before)

	r := openRunbook(t, "Recover from a lost quorum", "systemd")
	r.useFrom(r.next(m[0]), recoveryPoint)
	r.next(m[1], m[2])
	r.next(m[0])
	r.next(m[1], m[2])
	l.wantIntact(3)
}

func TestHelmReplacesNode(t *testing.T) {
	k, l := helmDrill(t, routine)
	k.loseVolumes("semserver-2")
	openRunbook(t, "Replace a node", "Helm").next(k)
	l.wantIntact(3)
}

func TestSystemdReplacesNode(t *testing.T) {
	m, l := systemdDrill(t, routine)
	damageDisks(m[2])
	openRunbook(t, "Replace a node", "systemd").next(m[2])
	l.wantIntact(3)
}

func TestHelmScales(t *testing.T) {
	k, l := helmDrill(t, routine)
	r := openRunbook(t, "Scale", "Helm")
	r.next(k)
	l.wantIntact(5)
	r.next(k)
	l.wantIntact(3)
}

func TestSystemdScales(t *testing.T) {
	m, l := systemdDrill(t, routine)
	r := openRunbook(t, "Scale", "systemd")
	r.next(m[0], m[1], m[2], m[3], m[4])
	r.next(m[3], m[4])
	l.wantIntact(5)

	r.next(m[0])
	r.next(m[3], m[4])
	r.next(m[0], m[1], m[2])
	l.wantIntact(3)
}

func TestHelmChangesPassword(t *testing.T) {
	k, l := helmDrill(t, routine)
	old := k.secret(secretKey{"semserver", "password"})
	r := openRunbook(t, "Change the password", "Helm")
	r.next(k)
	l.wantIntact(3) // with the old password

	l.usePassword(k.secret(secretKey{"semserver-password-2", "password"}))
	r.next(k)
	l.wantIntact(3)
	if l.accepts(old) {
		t.Error("the old password still works")
	}
}

func TestSystemdChangesPassword(t *testing.T) {
	m, l := systemdDrill(t, routine)
	r := openRunbook(t, "Change the password", "systemd")
	r.next(m[0])
	m[0].copyTo("/root/new-password", m[1], m[2])
	r.next(m[0], m[1], m[2])
	l.wantIntact(3) // with the old password

	l.usePassword(readFile(m[0].root + "/root/new-password"))
	r.next(m[0], m[1], m[2])
	l.wantIntact(3)
	if l.accepts(machinePassword) {
		t.Error("the old password still works")
	}
}

func TestHelmChangesClusterSecret(t *testing.T) {
	k, l := helmDrill(t, incident)
	openRunbook(t, "Change the cluster secret", "Helm").next(k) // which can delete the old Secret only if no pod uses it
	l.wantIntact(3)
}

func TestSystemdChangesClusterSecret(t *testing.T) {
	m, l := systemdDrill(t, incident)
	r := openRunbook(t, "Change the cluster secret", "systemd")
	r.next(m[0])
	m[0].copyTo("/root/new-secret", m[1], m[2])
	r.next(m[0], m[1], m[2])
	l.wantIntact(3)
}
