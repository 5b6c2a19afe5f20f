//go:build deploy && linux

package deploy

import (
	"fmt"
	"maps"
	"os/exec"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/semserver/semserver/internal/testing/testutil"
)

// minReady stands for the chart's minReadySeconds. It is shorter, which makes a rolling update faster and harsher.
const minReady = time.Second

// kubernetes imitates a namespace "test" with a release "semserver". It has these properties of the original:
//
//   - A new pod has a new IP address. A hosts file takes the place of DNS, and Go caches it for five seconds.
//   - A rolling update replaces one pod at a time from the highest number down, and stops at a pod that is not ready.
//   - A claim that is deleted lives until its pod is gone.
//   - The Service sends new connections only to pods that are ready.
type kubernetes struct {
	t         *testing.T
	routine   bool   // no server may log an error
	serviceIP string // leads to port 7360 of the ready pods
	workDir   string // of the operator's shell
	standIns  string // directory with docker, kubectl and helm
	wg        sync.WaitGroup

	mu       sync.Mutex
	helmArgs []string // the values of the latest revision
	objects  manifest
	claims   map[string]*claim
	pods     map[string]*pod // the servers that exist, by name
	allPods  []*pod          // also those that were deleted
}

// claim is a PersistentVolumeClaim.
type claim struct {
	dir     string
	lost    bool // no container can start on it
	deleted bool
}

// pod is a pod of the workload or of a job.
type pod struct {
	*container
	name     string
	template podTemplate
	argv     []string // with variables expanded
	log      testutil.LogBuffer

	// Guarded by kubernetes.mu.
	server      *daemon // nil if it could not start
	terminating bool
}

// addr returns the address of a named port.
func (p *pod) addr(name string) string {
	for _, port := range p.template.Spec.Containers[0].Ports {
		if port.Name == name {
			return fmt.Sprint(p.ip, ":", port.ContainerPort)
		}
	}
	panic("no port named " + name)
}

func (p *pod) readyFor(d time.Duration) bool {
	return p != nil && p.server != nil && !p.terminating && p.server.readyFor(d)
}

// newKubernetes returns a namespace without a release.
func newKubernetes(t *testing.T, routine bool) *kubernetes {
	k := &kubernetes{t: t, routine: routine, workDir: t.TempDir(), objects: manifest{}, claims: map[string]*claim{}, pods: map[string]*pod{}}
	k.wg.Go(func() {
		for t.Context().Err() == nil {
			k.reconcile()
			time.Sleep(pollInterval)
		}
	})
	t.Cleanup(k.close)

	k.serviceIP = serveVirtualAddress(t, k.endpoints)
	k.standIns = serveStandIns(t, k.commands())
	mustShell(`ln -s "$(realpath ../../deploy)" "$(realpath ../../Makefile)" "$0"`, k.workDir)
	return k
}

func (k *kubernetes) close() {
	k.wg.Wait()
	for _, p := range k.allPods {
		if p.server != nil {
			p.server.stop(syscall.SIGKILL)
		}
	}
	for _, p := range k.allPods {
		checkLog(k.t, p.name+" at "+p.ip, &p.log, k.routine)
	}
}

// install installs the chart, and waits until all pods are ready.
func (k *kubernetes) install(helmArgs ...string) {
	k.t.Helper()
	if err := k.upgrade(helmArgs...); err != nil {
		k.t.Fatal(err)
	}
	if err := k.awaitRollout(); err != nil {
		k.t.Fatal(err)
	}
}

// upgrade renders the chart with the previous values and the given ones, and applies the result.
func (k *kubernetes) upgrade(helmArgs ...string) error {
	k.mu.Lock()
	args := slices.Concat(k.helmArgs, helmArgs)
	k.mu.Unlock()
	text, err := output(exec.Command("helm", slices.Concat([]string{"template", "semserver", chart, "--namespace=test"}, args)...))
	if err != nil {
		return err
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	objects := parseManifest(text)
	for name, o := range k.objects {
		if o.Kind == "Secret" {
			objects[name] = o // the chart keeps its secrets, and looks up their values
		}
	}
	for _, o := range objects {
		if o.Kind == "PersistentVolumeClaim" {
			k.ensureClaim(o.Metadata.Name)
		}
	}
	k.helmArgs = args
	k.objects = objects
	return nil
}

// reconcile does one round of the StatefulSet controller's work.
func (k *kubernetes) reconcile() {
	k.mu.Lock()
	defer k.mu.Unlock()
	set := k.objects.workload().Spec

	names := k.podNames()
	for name, p := range k.pods {
		if !slices.Contains(names, name) {
			k.terminate(p)
		}
	}
	for _, name := range names {
		if k.pods[name] == nil {
			k.createServerPod(name)
		}
	}

	for _, name := range slices.Backward(names) {
		p := k.pods[name]
		if !reflect.DeepEqual(p.template, set.Template) {
			k.terminate(p)
		}
		if !p.readyFor(minReady) {
			return
		}
	}
}

// podNames returns the names of the pods that should exist. The caller holds mu.
func (k *kubernetes) podNames() (names []string) {
	for i := range k.objects.workload().Spec.Replicas {
		names = append(names, fmt.Sprint("semserver-", i))
	}
	return names
}

// ensureClaim creates a claim unless it exists. The caller holds mu, and no pod uses the claim.
func (k *kubernetes) ensureClaim(name string) {
	if c := k.claims[name]; c == nil || c.deleted {
		k.claims[name] = &claim{dir: k.t.TempDir()}
	}
}

// createServerPod creates and starts a pod of the workload. The caller holds mu.
func (k *kubernetes) createServerPod(name string) {
	set := k.objects.workload().Spec
	var volumes []volume
	canStart := true
	for _, template := range set.VolumeClaimTemplates {
		v := volume{Name: template.Metadata.Name}
		v.PersistentVolumeClaim.ClaimName = v.Name + "-" + name
		k.ensureClaim(v.PersistentVolumeClaim.ClaimName)
		canStart = !k.claims[v.PersistentVolumeClaim.ClaimName].lost
		volumes = append(volumes, v)
	}

	p := k.newPod(name, set.Template, volumes...)
	k.pods[name] = p
	k.allPods = append(k.allPods, p)
	k.updateHosts()
	if canStart {
		probe := set.Template.Spec.Containers[0].ReadinessProbe.HTTPGet
		p.server = startDaemon(p.container, p.argv, "http://"+p.addr(probe.Port)+probe.Path, &p.log)
	}
}

// newPod prepares the container of a pod as the kubelet does. The caller holds mu.
func (k *kubernetes) newPod(name string, template podTemplate, claims ...volume) *pod {
	p := &pod{container: newContainer(k.t), name: name, template: template}
	spec := template.Spec.Containers[0]
	p.write("/etc/hosts", k.hosts())
	if limit := spec.Resources.Limits.Memory; limit != "" {
		p.limitMemory(limit)
	}

	variables := []string{}
	for _, env := range spec.Env {
		value := strings.NewReplacer(variables...).Replace(env.Value)
		if env.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = name
		}
		if key := env.ValueFrom.SecretKeyRef; key.Name != "" {
			value = k.objects["Secret/"+key.Name].Data[key.Key]
		}
		p.setenv(env.Name, value)
		variables = append(variables, "$("+env.Name+")", value)
	}
	p.argv = slices.Clone(spec.Command)
	if p.argv == nil {
		p.argv = []string{"semserver"}
	}
	for _, arg := range spec.Args {
		p.argv = append(p.argv, strings.NewReplacer(variables...).Replace(arg))
	}

	for _, v := range slices.Concat(template.Spec.Volumes, claims) {
		k.mountVolume(p, v, mountPath(spec, v.Name))
	}
	return p
}

func mountPath(spec containerSpec, volume string) string {
	for _, mount := range spec.VolumeMounts {
		if mount.Name == volume {
			return mount.MountPath
		}
	}
	panic("the volume " + volume + " is not mounted")
}

// mountVolume makes a volume appear at path. The caller holds mu.
func (k *kubernetes) mountVolume(p *pod, v volume, path string) {
	if name := v.PersistentVolumeClaim.ClaimName; name != "" {
		p.mount("--bind", k.claims[name].dir, path)
		return
	}

	files := k.objects.files(v)
	if files == nil {
		k.t.Errorf("%s cannot mount %+v", p.name, v)
	}
	for file, text := range files {
		p.write(path+"/"+file, text)
	}
}

// limitMemory writes the files through which the kernel reports a limit such as "512Mi", with cgroup v2. Nothing
// enforces it.
func (c *container) limitMemory(limit string) {
	shift := map[string]int{"Mi": 20, "Gi": 30}[limit[len(limit)-2:]]
	bytes := must(strconv.Atoi(limit[:len(limit)-2])) << shift
	c.write("/proc/self/cgroup", "0::/\n")
	c.write("/proc/self/mountinfo", "1 0 0:27 / /sys/fs/cgroup ro,nosuid,nodev,noexec,relatime - cgroup2 cgroup rw\n")
	c.write("/sys/fs/cgroup/memory.max", fmt.Sprintln(bytes))
}

// hosts returns the DNS records as a hosts file. The caller holds mu.
func (k *kubernetes) hosts() string {
	hosts := fmt.Sprintf("%s redis\n%s semserver.test.svc semserver\n", gateway, k.serviceIP)
	service := k.objects.workload().Spec.ServiceName
	if !k.objects["Service/"+service].Spec.PublishNotReadyAddresses {
		return hosts
	}
	for _, p := range k.pods {
		hosts += fmt.Sprintf("%s %s.%s.test.svc %[3]s.test.svc\n", p.ip, p.name, service)
	}
	return hosts
}

// updateHosts gives all pods the current DNS records. The caller holds mu.
func (k *kubernetes) updateHosts() {
	for _, p := range k.pods {
		p.write("/etc/hosts", k.hosts())
	}
}

// terminate starts the graceful deletion of a pod. The caller holds mu.
func (k *kubernetes) terminate(p *pod) {
	if p.terminating || k.t.Context().Err() != nil {
		return
	}
	p.terminating = true
	server := p.server
	k.wg.Go(func() {
		if server != nil {
			server.stop(syscall.SIGTERM)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		delete(k.pods, p.name)
		k.updateHosts()
	})
}

// loseVolumes kills the servers of some pods at once. They do not start again until they have new volumes.
func (k *kubernetes) loseVolumes(names ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var wg sync.WaitGroup
	for _, name := range names {
		k.claims["data-"+name].lost = true
		wg.Go(func() { k.pods[name].server.stop(syscall.SIGKILL) })
	}
	wg.Wait()
}

// awaitRollout waits until exactly the wanted pods exist, and all are up to date and ready.
func (k *kubernetes) awaitRollout() error {
	return k.await("the rollout is complete", func() bool {
		for _, p := range k.pods {
			if !p.readyFor(minReady) || !reflect.DeepEqual(p.template, k.objects.workload().Spec.Template) {
				return false
			}
		}
		return slices.Equal(slices.Sorted(maps.Keys(k.pods)), k.podNames())
	})
}

// await is waitUntil for a check that needs mu.
func (k *kubernetes) await(description string, check func() bool) error {
	return waitUntil(description, func() bool {
		k.mu.Lock()
		defer k.mu.Unlock()
		return check()
	})
}

// endpoints returns the client addresses of the ready pods.
func (k *kubernetes) endpoints() (addrs []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		if p.readyFor(0) {
			addrs = append(addrs, p.addr("clients"))
		}
	}
	return addrs
}

// pod returns a server's pod, or nil.
func (k *kubernetes) pod(name string) *pod {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.pods[name]
}

// object returns the object "Kind/name", or the zero object.
func (k *kubernetes) object(name string) object {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.objects[name]
}

func (k *kubernetes) secret(key secretKey) string {
	return k.object("Secret/" + key.Name).Data[key.Key]
}

func (k *kubernetes) createSecret(name string, data map[string]string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.objects["Secret/"+name] = object{Kind: "Secret", Data: data}
}

// countInLogs returns how often all servers so far have logged a text.
func (k *kubernetes) countInLogs(text string) (n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.allPods {
		n += p.log.Count(text)
	}
	return n
}
