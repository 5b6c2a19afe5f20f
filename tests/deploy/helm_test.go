//go:build deploy && linux

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/docpage"
	"github.com/semserver/semserver/tests/deploy/internal/drill"
)

const (
	chart          = "../../deploy/helm/semserver"
	kubernetesPage = "../../docs/operation/kubernetes.md"
)

func TestChartMatchesTheSchemas(t *testing.T) {
	t.Parallel()
	for _, file := range must(os.ReadDir(chart + "/ci")) {
		t.Run(file.Name(), func(t *testing.T) {
			t.Parallel()
			values := chart + "/ci/" + file.Name()
			run(t, exec.Command("helm", "lint", "--strict", chart, "--values", values))
			validateManifest(t, render("--values", values))
		})
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	t.Parallel()
	const acl = "auth.acl=true,auth.existingSecret=users,"
	const alerts = "serviceMonitor.enabled=true,prometheusRule.enabled=true,"
	for value, want := range map[string]string{
		"replicas=2":                                  "must be 1, 3 or 5",
		"replicaCount=3":                              "replicaCount",
		"auth.acl=true":                               "requires auth.existingSecret",
		"auth.user=operator":                          "requires auth.acl",
		acl + "auth.oldSecret=old":                    "both passwords",
		acl + "backup.enabled=true":                   "requires auth.user",
		acl + "serviceMonitor.enabled=true":           "requires metrics.existingSecret",
		"redis.url=redis://r,backup.enabled=true":     "require cluster mode",
		"backup.browse=true":                          "requires backup.enabled",
		"backup.keep=0":                               "keep",
		"recoverSingle=semserver-0":                   "recoverSingle",
		"prometheusRule.enabled=true":                 "requires serviceMonitor.enabled",
		alerts + "prometheusRule.disabled={Nonsense}": "no alert Nonsense",
		"networkPolicy.monitoring[0].ipBlock.cidr=a":  "requires networkPolicy.clients",
		"config.semaphores[0].match=a":                "semaphores",
		"config.max-leas=2h":                          "max-leas",
		"config.max-lease=2":                          "max-lease",
		"config.max-memory=much":                      "max-memory",
		"config.protected-mode=false":                 "protected-mode",
		"config.bootstrap-expect=5":                   "bootstrap-expect",
		"config.redis-prefix=a":                       "redis-prefix",
		"redis.url=redis://r,config.peer-ca=a":        "peer-ca",
		"semaphores[0].name=a":                        "match",
		"semaphores[0].match=a,semaphores[0].rat=1":   "rat",
		"semaphores[0].match=a,semaphores[0].lease=5": "lease",
	} {
		_, err := drill.Output(exec.Command("helm", "template", chart, "--set", value))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", value, err, want)
		}
	}
}

// If DNS fails, both followers are not ready, but the quorum still needs one of them.
func TestUnreadyPodsAreFreelyEvictedOnlyInRedisMode(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"replicas=3":                     "",
		"replicas=3,redis.url=redis://r": "AlwaysAllow",
	} {
		budget, exists := parseManifest(render("--set", values))["PodDisruptionBudget/semserver"]
		if !exists {
			t.Fatalf("%s: there is no PodDisruptionBudget", values)
		}
		if got := budget.Spec.UnhealthyPodEvictionPolicy; got != want {
			t.Errorf("%s: got the policy %q, want %q", values, got, want)
		}
	}
}

// The test evaluates the policy's rules. No network plug-in enforces them here.
func TestNetworkPolicy(t *testing.T) {
	t.Parallel()
	restricted := parseManifest(render("--values", chart+"/ci/three-nodes-values.yaml"))
	server := restricted["StatefulSet/semserver"].Spec.Template.Metadata.Labels
	backup := restricted["CronJob/semserver-backup"].Spec.JobTemplate.Spec.Template.Metadata.Labels
	otherRelease := map[string]string{"app.kubernetes.io/name": "semserver", "app.kubernetes.io/instance": "other"}

	for name, c := range map[string]struct {
		manifest manifest
		labels   map[string]string
		want     []int
	}{
		"a server":          {restricted, server, []int{7360, 7361}},
		"the backup job":    {restricted, backup, []int{7360}},
		"a client":          {restricted, map[string]string{"app": "web"}, []int{7360, 7362, 7363}},
		"Prometheus":        {restricted, map[string]string{"app": "prometheus"}, []int{7362, 7363}},
		"another release":   {restricted, otherRelease, nil},
		"anyone by default": {parseManifest(render()), otherRelease, []int{7360, 7362, 7363}},
	} {
		policy := c.manifest["NetworkPolicy/semserver"]
		if got := openPorts(policy, c.labels); !slices.Equal(got, c.want) {
			t.Errorf("%s can reach the ports %v, want %v", name, got, c.want)
		}
		if !policy.Spec.PodSelector.matches(server) || policy.Spec.PodSelector.matches(backup) {
			t.Errorf("the policy applies to %v, want only the servers", policy.Spec.PodSelector)
		}
	}
}

// openPorts returns the ports that a policy opens to a pod in its namespace.
func openPorts(policy object, labels map[string]string) (ports []int) {
	for _, rule := range policy.Spec.Ingress {
		allowed := len(rule.From) == 0
		for _, peer := range rule.From {
			allowed = allowed || peer.PodSelector.matches(labels)
		}
		for _, port := range rule.Ports {
			if allowed {
				ports = append(ports, port.Port)
			}
		}
	}
	return ports
}

func TestChartHasAlertsOfItsOwnRelease(t *testing.T) {
	t.Parallel()
	text := render("--values", chart+"/ci/three-nodes-values.yaml")
	groups := string(parseManifest(text)["PrometheusRule/semserver"].Spec.Groups)
	file := filepath.Join(t.TempDir(), "rules.json")
	must(0, os.WriteFile(file, []byte(`{"groups": `+groups+`}`), 0o600))
	run(t, exec.Command("promtool", "check", "rules", file))

	for _, alert := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(readFile("../../deploy/prometheus/alerts.yaml"), -1) {
		disabled := alert[1] == "SemserverPermitHeldTooLong"
		if strings.Contains(groups, `"`+alert[1]+`"`) == disabled {
			t.Errorf("%s: present is %v, want the opposite", alert[1], disabled)
		}
	}
	// A query in an annotation takes the job from its alert.
	got := strings.Count(groups, `{job=\"test/semserver\"`) + strings.Count(groups, "{job=%q}")
	if want := strings.Count(groups, "semserver_"); got != want {
		t.Errorf("%d of %d metrics are restricted to the release", got, want)
	}
	if !strings.Contains(text, `targetLabel: job, replacement: "test/semserver"`) {
		t.Error("the ServiceMonitor does not set the job that the alerts select")
	}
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

func render(args ...string) string {
	return must(drill.Output(exec.Command("helm", append([]string{"template", "semserver", chart, "--namespace=test"}, args...)...)))
}

// validateManifest validates objects against the Kubernetes schemas.
func validateManifest(t *testing.T, text string) {
	cmd := exec.Command("kubernetes-validate", "--strict", "-")
	cmd.Stdin = strings.NewReader(text)
	run(t, cmd)
}

func TestExampleManifestsMatchTheSchemas(t *testing.T) {
	t.Parallel()
	run(t, exec.Command("sh", "-c", "kubernetes-validate --strict ../../examples/kubernetes/*.yaml"))
}
