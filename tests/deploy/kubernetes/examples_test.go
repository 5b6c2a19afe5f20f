//go:build kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/tests/deploy/internal/drill"
)

// The limit in cache-loader.yaml.
const (
	webSemaphore = "web-start"
	webCapacity  = 8
)

func TestExamplesMeetPodSecurityRestricted(t *testing.T) {
	n := newNamespace(t, drill.Routine)
	n.run(fmt.Sprintf("kubectl apply --dry-run=server --warnings-as-errors -f %q", drill.Path("examples/kubernetes")))
}

// applyExample applies the text of an example with some replicas. A patch from testdata replaces its application.
func (n *namespace) applyExample(text, patch string, replicas int) {
	n.t.Helper()
	n.write("example.yaml", regexp.MustCompile(`replicas: \d+`).ReplaceAllString(text, fmt.Sprint("replicas: ", replicas)))
	n.writeTestdata(patch)
	n.run("kubectl patch --local -f example.yaml --patch-file " + patch + " -o yaml | kubectl apply -f -")
}

// web is the example cache-loader.yaml. Its pods load from a stand-in for the database, which logs each connection.
// So the tests do not depend on what semserver says about its permits.
type web struct {
	*namespace
	client *client.Client
}

// startWeb returns when all pods wait in the queue. They go on when the test calls release.
func startWeb(t *testing.T, servers, pods int) (w web, release func()) {
	n := newNamespace(t, drill.Incident)
	n.install(fmt.Sprint("--set replicas=", servers))
	n.startPod("database")

	config := client.Config{Addrs: []string{n.serviceAddr()}, Password: n.secret("semserver", "password"), RetryTimeout: drill.Timeout}
	w = web{namespace: n, client: must(client.New(config))}
	t.Cleanup(func() { w.client.Close() })

	release = w.takeAllPermits()
	n.applyExample(readFile(drill.Path("examples/kubernetes/cache-loader.yaml")), "web-patch.yaml", pods)
	w.awaitWaiters(pods)
	return w, release
}

func (w web) takeAllPermits() (release func()) {
	ctx := w.t.Context()
	permit := must(w.client.Acquire(ctx, webSemaphore, client.Capacity(webCapacity), client.Permits(webCapacity), client.Lease(time.Hour)))
	return func() { must(0, permit.Release()) }
}

// awaitWaiters waits until the queue has that length. Its timeout starts again with each change, because a small cluster
// takes long to start many pods.
func (w web) awaitWaiters(want int) {
	w.t.Helper()
	waiters := -1
	for waiters != want {
		drill.Await(w.t, func() error {
			info, err := w.client.Info(w.t.Context(), webSemaphore)
			if err != nil {
				return err
			}
			if int(info.Waiters) == waiters {
				return fmt.Errorf("got %d waiters, want %d", waiters, want)
			}
			waiters = int(info.Waiters)
			return nil
		})
	}
}

// loads returns the pods that have connected to the database, and the most that were connected at once.
func (w web) loads() (pods []string, peak int) {
	connected := 0
	for line := range strings.Lines(w.run("kubectl logs database")) {
		event, pod, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch event {
		case "connected":
			pods = append(pods, pod)
			connected++
			peak = max(peak, connected)
		case "disconnected":
			connected--
		}
	}
	return pods, peak
}

// wantAllLoaded waits until all pods are ready. It checks that each has loaded its cache, and that the limit has held.
func (w web) wantAllLoaded() {
	w.t.Helper()
	w.run("kubectl rollout status deployment/web")
	loaded, peak := w.loads()
	w.t.Logf("%d loads so far, at most %d at once", len(loaded), peak)
	if peak > webCapacity {
		w.t.Errorf("%d pods have loaded at once, want at most %d", peak, webCapacity)
	}

	const listReady = `kubectl get pods --selector app=web -o jsonpath='{range .items[*]}{.status.containerStatuses[0].ready} {.metadata.name}{"\n"}{end}'`
	for line := range strings.Lines(w.run(listReady)) {
		pod, ready := strings.CutPrefix(strings.TrimSpace(line), "true ")
		if ready && !slices.Contains(loaded, pod) {
			w.t.Errorf("%s is ready with an empty cache", pod)
		}
	}
}

func (w web) wantNoLoads() {
	w.t.Helper()
	if pods, _ := w.loads(); pods != nil {
		w.t.Errorf("%v have loaded without a permit", pods)
	}
}

func (w web) leader() string {
	for _, node := range must(admin.Nodes(w.t.Context(), w.client)) {
		if node.Role == "leader" {
			return node.Label
		}
	}
	w.t.Fatal("there is no leader")
	return ""
}

func TestStartUpStormStaysWithinCapacity(t *testing.T) {
	w, release := startWeb(t, 3, *stormPods)

	// The leader crashes while the first pods load.
	leader := w.leader()
	release()
	w.crash(leader)
	w.wantAllLoaded()

	// A rollout queues as many pods again. While they load, the servers restart too, and the Deployment shrinks.
	before, _ := w.loads()
	release = w.takeAllPermits()
	w.run("kubectl rollout restart deployment/web")
	w.awaitWaiters(*stormPods)
	w.run("kubectl rollout restart statefulset/semserver")
	release()
	drill.Await(t, func() error {
		if loaded, _ := w.loads(); len(loaded) <= len(before) {
			return errors.New("no pod of the rollout has begun to load")
		}
		return nil
	})
	w.run(fmt.Sprint("kubectl scale deployment/web --replicas=", *stormPods*3/4))
	w.wantAllLoaded()

	w.run("kubectl rollout status statefulset/semserver")
	w.awaitWaiters(0)
}

func TestQueuedPodsWaitThroughAnOutage(t *testing.T) {
	const pods = 3
	const outage = 12 * time.Second // longer than semctl tries to reach its first server
	w, release := startWeb(t, 1, pods)

	w.run("kubectl scale statefulset/semserver --replicas=0")
	w.run("kubectl wait --for=delete --timeout=5m pod/semserver-0")
	time.Sleep(outage)
	w.run("kubectl scale statefulset/semserver --replicas=1")
	w.run("kubectl rollout status statefulset/semserver")

	w.awaitWaiters(pods)
	w.wantNoLoads()
	const status = `kubectl get pods --selector app=web -o jsonpath='{range .items[*].status.containerStatuses[0]}ready={.ready},restarts={.restartCount} {end}'`
	if got, want := w.run(status), strings.Repeat("ready=false,restarts=0 ", pods); got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	release()
	w.wantAllLoaded()
}

// The pods' grace period is longer than the test waits, so only SIGTERM can end them.
func TestDeletedPodsLeaveTheQueue(t *testing.T) {
	w, release := startWeb(t, 1, 3)

	w.run("kubectl delete deployment web")
	w.awaitWaiters(0)
	release()

	w.run("kubectl wait --for=delete --timeout=2m pods --selector app=web")
	w.wantNoLoads()
}

func TestSidecarTakesPermits(t *testing.T) {
	n := newNamespace(t, drill.Routine)
	n.install("--set replicas=1")
	n.startPod("vendor")
	example := readFile(drill.Path("examples/kubernetes/vendor-sidecar.yaml"))
	n.applyExample(strings.ReplaceAll(example, "https://api.example.com", "http://vendor:8080"), "worker-patch.yaml", 1)
	n.run("kubectl rollout status deployment/worker")

	const call = `kubectl exec deployment/worker --container worker -- sh -c 'wget -q -O - "$VENDOR_BASE_URL"'`
	n.awaitOutput(call, "the vendor's answer")
	n.awaitResponse(n.scrapeEndpoint(), `semserver_semaphore_capacity{semaphore="vendor"} 5`)
}
