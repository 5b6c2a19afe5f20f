//go:build deploy && linux

package deploy

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// object has the fields that the tests read from Kubernetes objects of any kind.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Data     map[string]string
	Spec     struct {
		Replicas                 int
		ServiceName              string
		Template                 struct{ Spec podSpec }
		VolumeClaimTemplates     []object
		PublishNotReadyAddresses bool
		Ports                    []struct{ TargetPort string }
		Endpoints                []endpoint
	}
}

type podSpec struct {
	Containers []containerSpec
	Volumes    []struct {
		Name      string
		ConfigMap struct{ Name string }
		Secret    struct{ SecretName string }
	}
}

type containerSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                  []struct{ Name, MountPath string }
	LivenessProbe, ReadinessProbe struct{ HTTPGet endpoint }
}

// endpoint is the target of a probe or a ServiceMonitor.
type endpoint struct {
	Scheme, Port, Path string
	Authorization      struct{ Credentials secretKey }
	TLSConfig          struct {
		ServerName string
		CA         struct{ Secret secretKey }
	}
}

type secretKey struct{ Name, Key string }

// manifest holds objects by "Kind/name". The data of its secrets is decoded.
type manifest map[string]object

func parseManifest(t *testing.T, text string) manifest {
	m := manifest{}
	for d := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document any
		if err := d.Decode(&document); err == io.EOF {
			return m
		} else if err != nil {
			t.Fatal(err)
		}
		var o object // package json matches field names without tags
		if err := json.Unmarshal(must(json.Marshal(document)), &o); err != nil {
			t.Fatal(err)
		}
		if o.Kind == "Secret" {
			for key, value := range o.Data {
				o.Data[key] = string(must(base64.StdEncoding.DecodeString(value)))
			}
		}
		m[o.Kind+"/"+o.Metadata.Name] = o
	}
}

func (m manifest) secret(k secretKey) string { return m["Secret/"+k.Name].Data[k.Key] }

type pod struct {
	*container
	name string
	spec containerSpec
}

// addr returns the address of a named port.
func (p pod) addr(name string) string {
	for _, port := range p.spec.Ports {
		if port.Name == name {
			return fmt.Sprint(p.ip, ":", port.ContainerPort)
		}
	}
	panic("no port named " + name)
}

// startPods starts the pods of the workload, with a hosts file in place of the cluster's DNS.
func (m manifest) startPods(t *testing.T) (pods []pod) {
	workload, ok := m["StatefulSet/semserver"]
	if !ok {
		workload = m["Deployment/semserver"]
	}
	hosts := gateway + " redis\n"
	for i := range workload.Spec.Replicas {
		p := pod{newContainer(t), fmt.Sprint("semserver-", i), workload.Spec.Template.Spec.Containers[0]}
		if service := workload.Spec.ServiceName; m["Service/"+service].Spec.PublishNotReadyAddresses {
			hosts += fmt.Sprintf("%s %s.%s.test.svc %[3]s.test.svc\n", p.ip, p.name, service)
		}
		pods = append(pods, p)
	}
	for _, p := range pods {
		p.write("/etc/hosts", hosts)
		m.mountVolumes(t, workload, p)
		args := strings.Join(p.spec.Args, "\n")
		for _, env := range p.spec.Env {
			if env.ValueFrom.FieldRef.FieldPath == "metadata.name" {
				env.Value = p.name
			}
			p.setenv(env.Name, env.Value)
			args = strings.ReplaceAll(args, "$("+env.Name+")", env.Value)
		}
		start(t, p.command("semserver", strings.Split(args, "\n")...))
	}
	return pods
}

func (m manifest) mountVolumes(t *testing.T, workload object, p pod) {
	paths := map[string]string{}
	for _, mount := range p.spec.VolumeMounts {
		paths[mount.Name] = mount.MountPath
	}
	for _, claim := range workload.Spec.VolumeClaimTemplates {
		p.mount("--bind", t.TempDir(), paths[claim.Metadata.Name])
	}
	for _, volume := range workload.Spec.Template.Spec.Volumes {
		for _, source := range []string{"ConfigMap/" + volume.ConfigMap.Name, "Secret/" + volume.Secret.SecretName} {
			for file, text := range m[source].Data {
				p.write(paths[volume.Name]+"/"+file, text)
			}
		}
	}
}
