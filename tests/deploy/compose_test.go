//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testing/docpage"
	"github.com/semserver/semserver/tests/deploy/internal/drill"
)

// composeProject has the fields that the test reads from the output of `docker compose config`.
type composeProject struct {
	Services map[string]struct {
		Command     []string
		Environment map[string]string
		Secrets     []struct{ Source, Target string }
		Volumes     []struct{ Target string }
		Ports       []struct{ Target int }
		Healthcheck struct{ Test []string }
	}
	Secrets map[string]struct{ File string }
}

// TestComposeFileFormsCluster runs the commands of the installation page, with a stand-in for docker.
func TestComposeFileFormsCluster(t *testing.T) {
	t.Parallel()
	clone := t.TempDir()
	mustShell(`mkdir -p "$0/deploy/compose"; cp ../../deploy/compose/compose.yaml "$0/deploy/compose"`, clone)
	var project composeProject
	config := run(t, exec.Command("docker-compose", "--file", clone+"/deploy/compose/compose.yaml", "config", "--format=json"))
	if err := json.Unmarshal([]byte(config), &project); err != nil {
		t.Fatal(err)
	}

	containers := map[string]*container{}
	var addrs []string
	for name, service := range project.Services {
		containers[name] = newContainer(t)
		addrs = append(addrs, fmt.Sprint(containers[name].ip, ":", service.Ports[0].Target))
	}
	standIns := serveStandIns(t, []command{
		{`docker compose up --wait`, func([]string, []byte) (string, error) {
			return "", project.up(t, containers)
		}},
		{`docker compose exec (\S+) (\S+) (.+)`, func(args []string, _ []byte) (string, error) {
			if containers[args[0]] == nil {
				return "", fmt.Errorf("no such service: %s", args[0])
			}
			return drill.Output(containers[args[0]].command(args[1], strings.Fields(args[2])...))
		}},
	})

	block := docpage.CoveredBlocks(t, "../../docs/operation/install.md", 1)[0]
	nodes := drill.Paste(t, workstation{dir: clone, standIns: standIns}, block)
	if !strings.Contains(nodes, "node1") {
		t.Errorf("got\n%swant the list of nodes", nodes)
	}
	wantSharedLimit(t, addrs, strings.TrimSpace(readFile(project.Secrets["password"].File)))
}

// up starts each service in its container, and waits until all pass their health checks.
func (p composeProject) up(t *testing.T, containers map[string]*container) error {
	var hosts string
	for name, c := range containers {
		hosts += fmt.Sprintln(c.ip, name)
	}

	for name, service := range p.Services {
		c := containers[name]
		c.write("/etc/hosts", hosts)
		for variable, value := range service.Environment {
			c.setenv(variable, value)
		}
		for _, s := range service.Secrets {
			secret, err := os.ReadFile(p.Secrets[s.Source].File)
			if err != nil {
				return err
			}
			c.write(s.Target, string(secret))
		}
		for _, v := range service.Volumes {
			c.mount("--bind", t.TempDir(), v.Target)
		}
		start(t, c.command("semserver", service.Command...))
	}

	for name, service := range p.Services {
		check := service.Healthcheck.Test[1:] // without "CMD"
		healthy := func() bool { return containers[name].command(check[0], check[1:]...).Run() == nil }
		if err := drill.WaitUntil(name+" is healthy", healthy); err != nil {
			return err
		}
	}
	return nil
}

// Without BuildKit, variables such as BUILDPLATFORM are empty, and Docker rejects an empty platform.
func TestDockerfileNamesAPlatformWithoutBuildKit(t *testing.T) {
	t.Parallel()
	dockerfile := readFile("../../Dockerfile")
	for _, match := range regexp.MustCompile(`--platform=\$(\w+)`).FindAllStringSubmatch(dockerfile, -1) {
		if !strings.Contains(dockerfile, "\nARG "+match[1]+"=") {
			t.Errorf("%s has no default", match[0])
		}
	}
}
