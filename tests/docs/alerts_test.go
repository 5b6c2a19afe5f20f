package docs

import (
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// TestEachAlertLeadsToItsRunbook checks that each runbook_url leads to a section that names the alert. The Helm chart
// has a symbolic link to the same file.
func TestEachAlertLeadsToItsRunbook(t *testing.T) {
	const repository = "https://github.com/semserver/semserver/blob/main/"
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(readFile(t, root+"deploy/prometheus/alerts.yaml")), &file); err != nil {
		t.Fatal(err)
	}

	alerts := 0
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			alerts++
			url := rule.Annotations["runbook_url"]
			address, ok := strings.CutPrefix(url, repository)
			if !ok {
				t.Errorf("%s has the runbook_url %q, want one below %s", rule.Alert, url, repository)
				continue
			}
			path, anchor, _ := strings.Cut(address, "#")
			if !strings.Contains(textBelowHeading(readFile(t, root+path), anchor), "`"+rule.Alert+"`") {
				t.Errorf("%s: %s is no section that names the alert", rule.Alert, address)
			}
		}
	}
	if alerts == 0 {
		t.Error("found no alerts")
	}
}

// textBelowHeading returns the text between the heading with this anchor and the next heading, or "" if there is none.
func textBelowHeading(text, anchor string) string {
	var section strings.Builder
	inside := false
	for line := range strings.Lines(text) {
		if heading := anchors(line); len(heading) > 0 {
			inside = slices.Contains(heading, anchor)
		} else if inside {
			section.WriteString(line)
		}
	}
	return section.String()
}
