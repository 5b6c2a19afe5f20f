//go:build kubernetes

package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/testing/docpage"
	"github.com/semserver/semserver/internal/testing/testserver"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/tests/deploy/internal/drill"
)

// TestKubernetesPage follows the page from the installation to an upgrade under load, and back.
func TestKubernetesPage(t *testing.T) {
	n := newNamespace(t, drill.Routine)
	blocks := docpage.CoveredBlocks(t, drill.Path("docs/operation/kubernetes.md"), 6)
	install := blocks[0]
	listNodes := blocks[1]
	env := blocks[2]
	openConsole := blocks[3]
	upgrade := blocks[4]
	rollBack := blocks[5]

	n.useChartVersion("old", cmp.Or(*oldTag, *tag))
	n.run(strings.ReplaceAll(install, "registry.example.com/semserver", *repository))
	nodes := n.run(listNodes)
	for _, name := range []string{"semserver-0", "semserver-1", "semserver-2"} {
		if !strings.Contains(nodes, "\n"+name+" ") {
			t.Errorf("got\n%swant a line for %s", nodes, name)
		}
	}

	n.wantClientConnects(env)
	n.wantConsole(openConsole)

	l := n.startLoad(drill.Routine)
	l.WantIntact(3)
	oldBuilds := builds(t, l)

	n.useChartVersion("new", *tag)
	n.run(upgrade)
	n.wantChartVersion("new")
	l.WantIntact(3)
	newBuilds := builds(t, l)
	t.Logf("upgraded from %v to %v", oldBuilds, newBuilds)
	if *oldTag != "" && slices.Equal(newBuilds, oldBuilds) {
		t.Errorf("both tags have the build %v", newBuilds)
	}

	n.run(rollBack)
	n.wantChartVersion("old")
	l.WantIntact(3)
	if got := builds(t, l); !slices.Equal(got, oldBuilds) {
		t.Errorf("got the builds %v after the rollback, want %v", got, oldBuilds)
	}
}

// useChartVersion turns the operator's chart into another release of it. The version is a label of the pods, so a new
// one replaces them even if the tag is the same.
func (n *namespace) useChartVersion(version, tag string) {
	edit := func(file, pattern, replacement string) {
		text := readFile(drill.Path(chart + file))
		n.write(chart+file, regexp.MustCompile(pattern).ReplaceAllLiteralString(text, replacement))
	}
	edit("/Chart.yaml", `appVersion: .*`, "appVersion: "+version)
	edit("/values.yaml", `tag: ""`, fmt.Sprintf("tag: %q", tag))
}

func (n *namespace) wantChartVersion(version string) {
	n.t.Helper()
	pods := strings.Fields(n.run("kubectl get pods -o name --selector app.kubernetes.io/version=" + version))
	if len(pods) != 3 {
		n.t.Errorf("%v have the version %q, want all three pods", pods, version)
	}
}

// builds returns the version of each node's binary.
func builds(t *testing.T, l *drill.Load) (versions []string) {
	for _, node := range must(admin.Nodes(t.Context(), l.Client)) {
		versions = append(versions, node.Version)
	}
	return versions
}

// wantClientConnects checks that a container with the page's variables gets a permit.
func (n *namespace) wantClientConnects(env string) {
	n.writeTestdata("client.yaml")
	manifest := readFile(n.dir + "/client.yaml")
	for line := range strings.Lines(env) {
		manifest += "      " + line
	}
	n.write("client.yaml", manifest)

	n.run("kubectl apply -f client.yaml")
	n.awaitOutput("kubectl get pod client -o jsonpath={.status.phase}", "Succeeded")
}

// wantConsole checks that the page's commands print the password, and make the console available.
func (n *namespace) wantConsole(commands string) {
	_, port, _ := net.SplitHostPort(testserver.FreeAddr(n.t)) // the page's port may be in use
	ctx, pressCtrlC := context.WithCancel(n.t.Context())
	cmd := n.command(ctx, "bash", "-ec", strings.ReplaceAll(commands, "7362", port+":7362"))
	var stdout testutil.LogBuffer
	cmd.Stdout = &stdout
	must(0, cmd.Start())
	defer cmd.Wait()
	defer pressCtrlC()

	drill.Await(n.t, func() error {
		password, _, _ := strings.Cut(stdout.String(), "\n")
		request := must(http.NewRequest(http.MethodGet, "http://localhost:"+port+"/v1/semaphores", nil))
		request.SetBasicAuth("default", password)
		_, err := fetch(request, nil)
		return err
	})
}

func TestMistakesInValuesDoNoHarm(t *testing.T) {
	n, l := startDrill(t, drill.Routine)
	const upgrade = "helm upgrade semserver " + chart + " --reuse-values --set "

	n.wantError(upgrade+"replicas=1", "semctl node remove")
	n.wantError(upgrade+"config.max-leas=2h", "max-leas")
	if revisions := n.run("helm history semserver -o json"); strings.Count(revisions, `"revision"`) != 1 {
		t.Errorf("got the revisions %s, want only the installation", revisions)
	}
	l.WantIntact(3)

	// The schema cannot know that a file is missing. The update stops at the first pod, and a rollback repairs that.
	n.run(upgrade + "config.tls-client-ca=/missing")
	n.awaitExit("semserver-2")
	l.AwaitProgress()
	n.run("helm rollback semserver")
	n.run("kubectl rollout status statefulset/semserver")
	l.WantIntact(3)
}
