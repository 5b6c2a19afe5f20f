//go:build deploy && linux

package deploy

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"
)

// object has the fields that the tests read from Kubernetes objects of any kind.
type object struct {
	Kind     string
	Metadata metadata
	Data     map[string]string
	Spec     struct {
		podSpec // of a Pod

		Replicas             int
		ServiceName          string
		Template             podTemplate
		VolumeClaimTemplates []object

		Suspend     bool
		JobTemplate struct {
			Spec struct{ Template podTemplate }
		}

		Ports                    []struct{ Port int } // of a Service
		PublishNotReadyAddresses bool
		Endpoints                []endpoint
		Groups                   json.RawMessage // of a PrometheusRule

		PodSelector labelSelector
		Ingress     []struct {
			Ports []struct{ Port int }
			From  []struct{ PodSelector labelSelector }
		}
	}
}

type metadata struct {
	Name                string
	Labels, Annotations map[string]string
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

type podTemplate struct {
	Metadata metadata
	Spec     podSpec
}

type podSpec struct {
	InitContainers []containerSpec
	Containers     []containerSpec
	Volumes        []volume
}

type volume struct {
	Name                  string
	ConfigMap             struct{ Name string }
	PersistentVolumeClaim struct{ ClaimName string }
	Secret                struct {
		SecretName string
		Items      []struct{ Key, Path string }
	}
}

type containerSpec struct {
	Image         string
	Command, Args []string
	WorkingDir    string
	Env           []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef secretKey
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	Resources                     struct{ Limits struct{ Memory string } }
	VolumeMounts                  []struct{ Name, MountPath string }
	LivenessProbe, ReadinessProbe struct{ HTTPGet endpoint }
}

// endpoint is the target of a probe or a ServiceMonitor.
type endpoint struct {
	Scheme, Port, Path string
	BasicAuth          struct{ Username, Password secretKey }
	TLSConfig          struct {
		ServerName string
		CA         struct{ Secret secretKey }
	}
}

type secretKey struct{ Name, Key string }

// manifest holds objects by "Kind/name". The data of its secrets is decoded.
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
		if o.Kind == "Secret" {
			for key, value := range o.Data {
				o.Data[key] = string(must(base64.StdEncoding.DecodeString(value)))
			}
		}
		m[o.Kind+"/"+o.Metadata.Name] = o
	}
}

// workload returns the StatefulSet or, in Redis mode, the Deployment.
func (m manifest) workload() object {
	if set, ok := m["StatefulSet/semserver"]; ok {
		return set
	}
	return m["Deployment/semserver"]
}

// files returns the contents of a volume of a ConfigMap or a Secret, by path. It returns nil if something is missing.
func (m manifest) files(v volume) map[string]string {
	if v.ConfigMap.Name != "" {
		return m["ConfigMap/"+v.ConfigMap.Name].Data
	}
	data := m["Secret/"+v.Secret.SecretName].Data
	if v.Secret.Items == nil {
		return data
	}

	files := map[string]string{}
	for _, item := range v.Secret.Items {
		if data[item.Key] == "" {
			return nil
		}
		files[item.Path] = data[item.Key]
	}
	return files
}
