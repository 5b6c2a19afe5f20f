//go:build deploy && linux

package deploy

import (
	"encoding/json"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"
)

// object has the fields that the tests read from Kubernetes objects of any kind.
type object struct {
	Kind     string
	Metadata metadata
	Spec     struct {
		Template    podTemplate // of a StatefulSet
		JobTemplate struct {    // of a CronJob
			Spec struct{ Template podTemplate }
		}

		Groups json.RawMessage // of a PrometheusRule

		UnhealthyPodEvictionPolicy string // of a PodDisruptionBudget

		PodSelector labelSelector // of a NetworkPolicy
		Ingress     []struct {
			Ports []struct{ Port int }
			From  []struct{ PodSelector labelSelector }
		}
	}
}

type podTemplate struct{ Metadata metadata }

type metadata struct {
	Name   string
	Labels map[string]string
}

type labelSelector struct{ MatchLabels map[string]string }

func (s labelSelector) matches(labels map[string]string) bool {
	for name, value := range s.MatchLabels {
		if labels[name] != value {
			return false
		}
	}
	return true
}

// manifest holds objects by "Kind/name".
type manifest map[string]object

func parseManifest(text string) manifest {
	m := manifest{}
	decoder := yaml.NewDecoder(strings.NewReader(text))
	for {
		var document any
		err := decoder.Decode(&document)
		if err == io.EOF {
			return m
		}
		must(0, err)

		var o object // package json matches field names without tags
		must(0, json.Unmarshal(must(json.Marshal(document)), &o))
		m[o.Kind+"/"+o.Metadata.Name] = o
	}
}
