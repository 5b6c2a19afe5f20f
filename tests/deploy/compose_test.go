//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/semserver/semserver/internal/testutil"
)

func TestComposeFileFormsCluster(t *testing.T) {
	t.Parallel()
	var project struct {
		Services map[string]struct {
			Command          []string
			Environment      map[string]string
			Secrets, Volumes []struct{ Target string }
			Ports            []struct{ Target int }
			Healthcheck      struct{ Test []string }
		}
	}
	config := run(t, exec.Command("docker-compose", "--file=../../deploy/compose/compose.yaml", "config", "--format=json"))
	if err := json.Unmarshal([]byte(config), &project); err != nil {
		t.Fatal(err)
	}
	containers, hosts, secret := map[string]*container{}, "", strings.Repeat("s", 32)
	for name := range project.Services {
		containers[name] = newContainer(t)
		hosts += fmt.Sprintln(containers[name].ip, name)
	}

	var addrs []string
	for name, service := range project.Services {
		c := containers[name]
		c.write("/etc/hosts", hosts)
		for name, value := range service.Environment {
			c.setenv(name, value)
		}
		for _, s := range service.Secrets {
			c.write(s.Target, secret)
		}
		for _, v := range service.Volumes {
			c.mount("--bind", t.TempDir(), v.Target)
		}
		start(t, c.command("semserver", service.Command...))
		addrs = append(addrs, fmt.Sprint(c.ip, ":", service.Ports[0].Target))
	}

	for name, service := range project.Services {
		check := service.Healthcheck.Test
		testutil.Await(t, func() error { return containers[name].command(check[1], check[2:]...).Run() })
	}
	wantSharedLimit(t, addrs, secret)
}
