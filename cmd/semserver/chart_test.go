package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

const chart = "../../deploy/helm/semserver/"

// TestReferenceInChart generates the schema of the chart's value "config". With it, Helm rejects a mistake that would
// otherwise keep the pods from starting.
func TestReferenceInChart(t *testing.T) {
	const path = chart + "values.schema.json"
	const marker = `"$comment": "Generated from here on by: go test ./cmd/semserver -run TestReference -update",` + "\n"
	got := readText(t, path)
	handWritten, _, _ := strings.Cut(got, marker)
	want := handWritten + marker + configSchema(t)

	if *update {
		equal(t, "write", os.WriteFile(path, []byte(want), 0o644), nil)
	} else if got != want {
		t.Errorf("%s is out of date; run make generate", path)
	}
}

// configSchema returns the end of values.schema.json.
func configSchema(t *testing.T) string {
	const layout = `      "type": "object",
      "additionalProperties": false,
      "properties": {
        %s
      }
    },
    "onlyInClusterMode": {"enum": [%s]},
    "onlyInRedisMode": {"enum": [%s]}
  }
}
`
	pod := readText(t, chart+"templates/_pod.tpl")
	_, imageEnv, _ := strings.Cut(readText(t, "../../Dockerfile"), "\nENV ")

	var properties []string
	names := map[string][]string{} // quoted, by section
	for _, section := range defaultConfig().flags() {
		section.VisitAll(func(f *pflag.Flag) {
			// The pod's arguments win over the file, and its ports and its volume rely on the image's variables.
			variable := envPrefix + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
			overridden := strings.Contains(pod, "--"+f.Name+"=") || strings.Contains(imageEnv, variable+"=")
			if overridden || f.Hidden || lookupSetting(section, f.Name) == nil {
				return
			}

			properties = append(properties, fmt.Sprintf("%q: %s", f.Name, flagSchema(f)))
			names[section.Name()] = append(names[section.Name()], fmt.Sprintf("%q", f.Name))
		})
	}
	return fmt.Sprintf(layout,
		strings.Join(properties, ",\n        "), strings.Join(names[clusterSection], ", "), strings.Join(names[redisSection], ", "))
}

// flagSchema returns the schema of a flag's value.
func flagSchema(f *pflag.Flag) string {
	placeholder := f.Value.Type()
	switch {
	case isRepeatable(f):
		return `{"$ref": "#/definitions/repeatable"}`
	case placeholder == "N":
		return `{"$ref": "#/definitions/count"}`
	case placeholder == "TIME":
		return `{"$ref": "#/definitions/duration"}`
	case placeholder == "SIZE":
		return `{"$ref": "#/definitions/size"}`
	case placeholder == "bool":
		return `{"type": "boolean"}`
	case strings.Contains(placeholder, "|"):
		return `{"enum": ["` + strings.ReplaceAll(placeholder, "|", `", "`) + `"]}`
	default:
		return `{"type": "string"}`
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
