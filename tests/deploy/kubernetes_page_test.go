//go:build deploy && linux

package deploy

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/docpage"
)

const kubernetesPage = "../../docs/operation/kubernetes.md"

// TestKubernetesPage follows the page from the installation to an upgrade.
func TestKubernetesPage(t *testing.T) {
	t.Parallel()
	blocks := docpage.CoveredBlocks(t, kubernetesPage, 6)
	install := blocks[0]
	listNodes := blocks[1]
	env := blocks[2]
	openConsole := blocks[3]
	initContainers := blocks[4]
	upgrade := blocks[5]
	k := newKubernetes(t, routine)

	paste(t, k, install)
	nodes := paste(t, k, listNodes)
	for _, name := range []string{"semserver-0", "semserver-1", "semserver-2"} {
		if !strings.Contains(nodes, "\n"+name+" ") {
			t.Errorf("got\n%swant a line for %s", nodes, name)
		}
	}

	printed := paste(t, k, openConsole)
	if want := k.secret(secretKey{"semserver", "password"}) + "\n"; printed != want {
		t.Errorf("got the password %q, want %q", printed, want)
	}

	// The image has only our programs, so one of them replaces the job after "--".
	client := newInitContainer(t, k, initContainers, env)
	flags := client.argv[1:slices.Index(client.argv, "--")]
	args := slices.Concat(flags, []string{"--", "semserver", "--version"})
	if got := run(t, client.command(client.argv[0], args...)); !strings.HasPrefix(got, "semserver ") {
		t.Errorf("got %q, want the output of the job", got)
	}

	// A holder keeps its permit through the upgrade.
	run(t, client.command("semctl", "acquire", "cache-loader", "--holder=job", "--lease=1h"))
	paste(t, k, upgrade)
	run(t, client.command("semctl", "renew", "cache-loader", "job"))
}

// newInitContainer puts the page's two fragments into a Pod, validates that, and returns its init container.
func newInitContainer(t *testing.T, k *kubernetes, initContainers, env string) *pod {
	const template = `apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  containers: [{name: web, image: web}]
`
	text := template + indent(initContainers, 2) + indent(env, 6) // env continues the last init container
	validateManifest(t, text)
	spec := parseManifest(text)["Pod/web"].Spec

	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.newPod("web", podTemplate{Spec: podSpec{Containers: spec.InitContainers}})

	// "semctl run" needs these two, and a server does not.
	p.mount("--dev-bind", "/dev", "/dev")
	p.mount("--bind", "/proc", "/proc")
	return p
}

func indent(text string, spaces int) string {
	var indented strings.Builder
	for line := range strings.Lines(text) {
		indented.WriteString(strings.Repeat(" ", spaces) + line)
	}
	return indented.String()
}

// TestKubernetesPageValues renders the chart with each option of the page's table, and with its network policy.
func TestKubernetesPageValues(t *testing.T) {
	t.Parallel()
	options := regexp.MustCompile("`--set '?([^`']+)'?`").FindAllStringSubmatch(readFile(kubernetesPage), -1)
	if len(options) == 0 {
		t.Fatal("the page has no options")
	}

	// The chart generates new secrets each time, so they would always differ.
	secrets := regexp.MustCompile(`(?m)^  (password|secret|cluster-secret): .*$`)
	defaults := secrets.ReplaceAllString(render(), "")
	if again := secrets.ReplaceAllString(render(), ""); again != defaults {
		t.Fatal("the chart has other random values, which hide whether an option has an effect")
	}

	var manifests []string
	for _, option := range options {
		text := render("--set", option[1])
		if secrets.ReplaceAllString(text, "") == defaults {
			t.Errorf("%s has no effect", option[0])
		}
		manifests = append(manifests, text)
	}

	helm := exec.Command("helm", "template", "semserver", chart, "--values", "-")
	helm.Stdin = strings.NewReader(docpage.CoveredBlocks(t, kubernetesPage, 1)[0])
	text := run(t, helm)
	policy := parseManifest(text)["NetworkPolicy/semserver"]
	if ports := openPorts(policy, map[string]string{"semserver-client": "true"}); !slices.Contains(ports, 7360) {
		t.Errorf("a client can reach the ports %v, want 7360 among them", ports)
	}
	if ports := openPorts(policy, map[string]string{"app": "other"}); slices.Contains(ports, 7360) {
		t.Errorf("another pod can reach the ports %v, want 7360 to be closed", ports)
	}
	validateManifest(t, strings.Join(append(manifests, text), "\n"))
}
