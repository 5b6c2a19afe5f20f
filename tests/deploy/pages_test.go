//go:build deploy && linux

package deploy

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const kubernetesPage = "../../docs/operation/kubernetes.md"

// coveredBlocks returns the code blocks that a page marks as covered by this test. See tests/docs/doc.go.
func coveredBlocks(t *testing.T, page string, want int) []string {
	t.Helper()
	pattern := regexp.MustCompile("(?s)<!-- test: covered " + t.Name() + " -->\n *```\\w+\n(.*?)```")
	var blocks []string
	for _, match := range pattern.FindAllStringSubmatch(readFile(page), -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) != want {
		t.Fatalf("%s has %d fenced blocks for this test, want %d", page, len(blocks), want)
	}
	return blocks
}

// paste runs a block in a shell, and returns its output.
func paste(t *testing.T, s shell, block string) string {
	t.Helper()
	return run(t, s.bash("-euo", "pipefail", "-c", block))
}

// TestKubernetesPage follows the page from the installation to an upgrade.
func TestKubernetesPage(t *testing.T) {
	t.Parallel()
	blocks := coveredBlocks(t, kubernetesPage, 6)
	install, check, env, console, initContainers, upgrade := blocks[0], blocks[1], blocks[2], blocks[3], blocks[4], blocks[5]
	k := newKubernetes(t, routine)

	paste(t, k, install)
	if nodes := paste(t, k, check); strings.Count(nodes, "semserver-") < 3 {
		t.Errorf("got\n%swant three nodes", nodes)
	}
	if got, want := paste(t, k, console), k.secret(secretKey{"semserver", "password"}); got != want+"\n" {
		t.Errorf("got the password %q, want %q and a newline", got, want)
	}

	// The page's init container, with the page's environment. The image has only our programs, so one of them is the job.
	text := fmt.Sprintf("apiVersion: v1\nkind: Pod\nmetadata: {name: web}\nspec:\n%s%s  containers: [{name: web, image: web}]\n",
		indent(initContainers, 2), indent(env, 6))
	validateManifest(t, text)
	spec := parseManifest(text)["Pod/web"].Spec
	k.mu.Lock()
	p := k.newPod("web", podTemplate{Spec: podSpec{Containers: spec.InitContainers}})
	k.mu.Unlock()
	p.mount("--dev-bind", "/dev", "/dev") // "semctl run" needs these two, and a server does not
	p.mount("--bind", "/proc", "/proc")
	args := slices.Concat(p.argv[1:slices.Index(p.argv, "--")], []string{"--", "semserver", "--version"})
	if got := run(t, p.command(p.argv[0], args...)); !strings.HasPrefix(got, "semserver ") {
		t.Errorf("got %q, want the output of the job", got)
	}

	run(t, p.command("semctl", "acquire", "cache-loader", "--holder=job", "--lease=1h"))
	paste(t, k, upgrade)
	run(t, p.command("semctl", "renew", "cache-loader", "job"))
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
	helm.Stdin = strings.NewReader(coveredBlocks(t, kubernetesPage, 1)[0])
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

func TestExampleManifestsMatchTheSchemas(t *testing.T) {
	t.Parallel()
	run(t, exec.Command("sh", "-c", "kubernetes-validate --strict ../../examples/kubernetes/*.yaml"))
}
