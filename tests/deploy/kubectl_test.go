//go:build deploy && linux

package deploy

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os/exec"
	"strings"
)

// errNotFound is the error for an object that does not exist.
var errNotFound = errors.New("not found")

// bash returns the operator's shell, which starts in a clone of the repository.
func (k *kubernetes) bash(args ...string) *exec.Cmd {
	return workstation{dir: k.workDir, standIns: k.standIns}.bash(args...)
}

// commands returns the stand-ins for docker, helm and kubectl.
func (k *kubernetes) commands() []command {
	var job string // the name of the job that has completed
	checkJob := func(args []string, _ []byte) (string, error) {
		if args[0] != job {
			return "", errNotFound
		}
		return "", nil
	}

	var built, pushed string // the names of images

	return []command{
		{`docker build --build-arg \S+ -t (\S+) \.`, func(args []string, _ []byte) (string, error) {
			built = args[0]
			return "", nil
		}},
		{`docker push (\S+)`, func(args []string, _ []byte) (string, error) {
			if args[0] != built {
				return "", errNotFound
			}
			pushed = built
			return "", nil
		}},
		{`helm install semserver deploy/helm/semserver --set (\S+)`, func(args []string, _ []byte) (string, error) {
			if err := k.upgrade("--set", args[0]); err != nil {
				return "", err
			}
			if image := k.object("StatefulSet/semserver").Spec.Template.Spec.Containers[0].Image; image != pushed {
				return "", fmt.Errorf("image %s: %w", image, errNotFound)
			}
			return "", nil
		}},
		{`helm upgrade semserver deploy/helm/semserver --reset-then-reuse-values`, func([]string, []byte) (string, error) {
			return "", k.upgrade("--set", "image.tag=next") // as a new version of the chart would
		}},
		{`kubectl get secret (\S+) -o jsonpath=\{\.data\.(\w+)\}`, func(args []string, _ []byte) (string, error) {
			return base64.StdEncoding.EncodeToString([]byte(k.secret(secretKey{args[0], args[1]}))), nil
		}},
		{`kubectl port-forward service/(\S+) (\d+)`, k.checkServicePort},
		{`helm upgrade semserver deploy/helm/semserver --reuse-values --set (\S+)`, func(args []string, _ []byte) (string, error) {
			return "", k.upgrade("--set", args[0])
		}},
		{`kubectl rollout status statefulset/semserver`, func([]string, []byte) (string, error) {
			return "", k.awaitRollout()
		}},
		{`kubectl create job (\S+) --from=cronjob/(\S+)`, func(args []string, _ []byte) (string, error) {
			job = args[0]
			return "", k.runJob(args[1])
		}},
		{`kubectl wait --for=condition=Complete --timeout=\w+ job/(\S+)`, checkJob},
		{`kubectl delete job (\S+)`, checkJob},
		{`kubectl wait --for=condition=Ready --timeout=\w+ pod/(\S+)`, func(args []string, _ []byte) (string, error) {
			return "", k.checkExists("Pod/" + args[0])
		}},
		{`kubectl create secret generic (\S+) --from-literal=([\w-]+)=(\S+)`, func(args []string, _ []byte) (string, error) {
			k.createSecret(args[0], map[string]string{args[1]: args[2]})
			return "", nil
		}},
		{`kubectl delete secret (\S+)`, k.deleteSecret},
		{`kubectl delete pvc ([\w -]+?)( --wait=false)?`, k.deleteClaims},
		{`kubectl delete pod ([\w -]+)`, k.deletePods},
		{`kubectl exec (-i )?(\S+) -- (.+)`, k.exec},
		{`kubectl logs (\S+)`, func(args []string, _ []byte) (string, error) {
			return k.pod(args[0]).log.String(), nil
		}},
	}
}

func (k *kubernetes) checkExists(name string) error {
	if k.object(name).Kind == "" {
		return fmt.Errorf("%s: %w", name, errNotFound)
	}
	return nil
}

func (k *kubernetes) checkServicePort(args []string, _ []byte) (string, error) {
	for _, port := range k.object("Service/" + args[0]).Spec.Ports {
		if fmt.Sprint(port.Port) == args[1] {
			return "", nil
		}
	}
	return "", errNotFound
}

// runJob runs a job of a CronJob to its end.
func (k *kubernetes) runJob(cronJob string) error {
	if err := k.checkExists("CronJob/" + cronJob); err != nil {
		return err
	}
	k.mu.Lock()
	p := k.newPod(cronJob, k.objects["CronJob/"+cronJob].Spec.JobTemplate.Spec.Template)
	k.mu.Unlock()
	_, err := output(p.command(p.argv[0], p.argv[1:]...))
	return err
}

func (k *kubernetes) deleteSecret(args []string, _ []byte) (string, error) {
	if err := k.checkExists("Secret/" + args[0]); err != nil {
		return "", err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		for _, v := range p.template.Spec.Volumes {
			if v.Secret.SecretName == args[0] {
				return "", fmt.Errorf("%s still uses it", p.name)
			}
		}
	}
	delete(k.objects, "Secret/"+args[0])
	return "", nil
}

func (k *kubernetes) deleteClaims(args []string, _ []byte) (string, error) {
	wait := args[1] == ""
	for name := range strings.FieldsSeq(args[0]) {
		k.mu.Lock()
		c := k.claims[name]
		if c != nil {
			c.deleted = true
		}
		k.mu.Unlock()
		if c == nil {
			return "", fmt.Errorf("%s: %w", name, errNotFound)
		}

		err := k.await(name+" is unused", func() bool { return !wait || k.pods[strings.TrimPrefix(name, "data-")] == nil })
		if err != nil {
			return "", err
		}
	}
	return "", nil
}

// deletePods returns when the pods are gone.
func (k *kubernetes) deletePods(args []string, _ []byte) (string, error) {
	var pods []*pod
	for name := range strings.FieldsSeq(args[0]) {
		p := k.pod(name)
		if p == nil {
			return "", fmt.Errorf("%s: %w", name, errNotFound)
		}
		pods = append(pods, p)
	}

	k.mu.Lock()
	for _, p := range pods {
		k.terminate(p)
	}
	k.mu.Unlock()

	for _, p := range pods {
		if err := k.await(p.name+" is gone", func() bool { return k.pods[p.name] != p }); err != nil {
			return "", err
		}
	}
	return "", nil
}

func (k *kubernetes) exec(args []string, stdin []byte) (string, error) {
	cmd := k.commandIn(args[1], strings.Fields(args[2]))
	if cmd == nil {
		return "", fmt.Errorf("%s: %w", args[1], errNotFound)
	}
	if args[0] == "-i " {
		cmd.Stdin = bytes.NewReader(stdin)
	}
	return output(cmd)
}

// commandIn returns a command that runs in a pod, or nil if there is no such pod.
func (k *kubernetes) commandIn(name string, argv []string) *exec.Cmd {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p := k.pods[name]; p != nil {
		return p.command(argv[0], argv[1:]...)
	}

	// The only other pod runs BusyBox. Use this machine's programs in the volume that is its working directory.
	spec := k.objects["Pod/"+name].Spec
	for _, v := range spec.Volumes {
		if mountPath(spec.Containers[0], v.Name) == spec.Containers[0].WorkingDir {
			cmd := exec.Command(argv[0], argv[1:]...)
			cmd.Dir = k.claims[v.PersistentVolumeClaim.ClaimName].dir
			return cmd
		}
	}
	return nil
}
