package drill

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/internal/admin"
	"github.com/semserver/semserver/internal/testing/testutil"
	"github.com/semserver/semserver/internal/wire"
)

// pythonWorker is the equivalent of Load.runGo. It prints each token or error on a line.
const pythonWorker = `
import sys, time, semserver

client = semserver.Client(sys.argv[1], password_file=sys.argv[2], retry_timeout=120)
while True:
    try:
        with client.permit("work", capacity=8, lease=120, wait=120) as permit:
            print(permit.token, flush=True)
    except Exception as error:
        print(repr(error), flush=True)
    time.sleep(0.2)
`

// Load is what a drill's clients do and expect. Two workers acquire and release permits all the time, with our Go and
// Python libraries. The semaphore "pool" has settings and holders that a runbook must keep.
type Load struct {
	Client *client.Client // of the Go worker; tests may use it too

	t            *testing.T
	addr         string
	passwordFile string
	holders      map[string]int64 // the tokens that "pool" must have, by holder
	lastToken    int64            // of "pool", even if that grant is lost

	mu       sync.Mutex
	tokens   map[string][]int64 // by worker
	failures []string
	granted  time.Time     // when any worker last got a permit
	maxPause time.Duration // between two grants; only reported, because it depends on the machine
}

// StartLoad starts the clients. The test fails if a worker's tokens do not rise. In a routine task, it also fails if
// any of their requests does.
func StartLoad(t *testing.T, addr, password string, routine bool) *Load {
	l := &Load{
		t:            t,
		addr:         addr,
		passwordFile: filepath.Join(t.TempDir(), "password"),
		holders:      map[string]int64{},
		tokens:       map[string][]int64{},
	}
	l.UsePassword(password)
	l.Client = must(client.New(client.Config{Addrs: []string{l.addr}, PasswordFile: l.passwordFile, RetryTimeout: Timeout}))

	var wg sync.WaitGroup
	wg.Go(l.runGo)
	wg.Go(l.runPython)
	t.Cleanup(func() {
		wg.Wait()
		l.Client.Close()
		l.checkWorkers(routine)
	})

	settings := client.Settings{MaxLease: new(2 * time.Hour)}
	l.check(l.Client.Create(t.Context(), "pool", 5, client.CreateOptions{Settings: settings}))
	l.check(l.Client.SetGroup(t.Context(), "pool", "acme", client.GroupOverride{Limit: new(int64(3))}))
	l.hold("first")
	l.AwaitProgress()
	return l
}

func (l *Load) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// UsePassword gives the clients a password for their next connections.
func (l *Load) UsePassword(password string) {
	l.check(os.WriteFile(l.passwordFile+".new", []byte(password), 0o600))
	l.check(os.Rename(l.passwordFile+".new", l.passwordFile))
}

func (l *Load) runGo() {
	ctx := l.t.Context()
	work := func(_ context.Context, p *client.Permit) error {
		l.record("Go", fmt.Sprint(p.Token()))
		return nil
	}
	for ctx.Err() == nil {
		err := l.Client.Do(ctx, "work", work, client.Capacity(8), client.Lease(2*time.Minute))
		if err != nil && ctx.Err() == nil {
			l.record("Go", err.Error())
		}
		time.Sleep(PollInterval)
	}
}

func (l *Load) runPython() {
	cmd := exec.CommandContext(l.t.Context(), "python3", "-B", "-c", pythonWorker, l.addr, l.passwordFile)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+Path("sdk/python/src"))
	cmd.Stderr = l.t.Output()
	lines := bufio.NewScanner(must(cmd.StdoutPipe()))
	must(0, cmd.Start())
	for lines.Scan() {
		l.record("Python", lines.Text())
	}
	cmd.Wait()
}

// record takes a token or an error.
func (l *Load) record(worker, result string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	token, err := strconv.ParseInt(result, 10, 64)
	if err != nil {
		l.failures = append(l.failures, worker+": "+result)
		return
	}
	l.tokens[worker] = append(l.tokens[worker], token)

	if !l.granted.IsZero() {
		l.maxPause = max(l.maxPause, time.Since(l.granted))
	}
	l.granted = time.Now()
}

func (l *Load) checkWorkers(routine bool) {
	for worker, tokens := range l.tokens {
		for i := 1; i < len(tokens); i++ {
			if tokens[i] <= tokens[i-1] {
				l.t.Errorf("%s got the token %d after %d", worker, tokens[i], tokens[i-1])
			}
		}
	}
	if routine && len(l.failures) > 0 {
		l.t.Errorf("requests have failed: %q", l.failures)
	}
	l.t.Logf("%d grants in Go, %d in Python, %d failures, longest pause %v",
		len(l.tokens["Go"]), len(l.tokens["Python"]), len(l.failures), l.maxPause.Round(time.Millisecond))
}

// AwaitProgress waits until each worker has got further permits.
func (l *Load) AwaitProgress() {
	l.t.Helper()
	for _, worker := range []string{"Go", "Python"} {
		count := func() int {
			l.mu.Lock()
			defer l.mu.Unlock()
			return len(l.tokens[worker])
		}
		before := count()
		l.check(WaitUntil(worker+" gets permits", func() bool { return count() >= before+3 }))
	}
}

// hold acquires a permit of "pool" for an hour, and checks that its token is the highest so far.
func (l *Load) hold(holder string) {
	l.t.Helper()
	p, err := l.Client.Acquire(l.t.Context(), "pool", client.Holder(holder), client.Lease(time.Hour), client.Wait(0))
	l.check(err)
	token := p.Token()
	_, err = p.Detach()
	l.check(err)

	if token <= l.lastToken {
		l.t.Errorf("%s got the token %d after %d", holder, token, l.lastToken)
	}
	l.lastToken = token
	l.holders[holder] = token
}

// ChangeAfterBackup makes changes that a restore must undo: a grant, a release and a new capacity.
func (l *Load) ChangeAfterBackup() {
	l.hold("forgotten")
	delete(l.holders, "forgotten")
	must(l.Client.Release(l.t.Context(), "pool", "first", l.holders["first"], client.ReleaseOptions{}))
	must(l.Client.Resize(l.t.Context(), "pool", 9, client.Settings{}))
}

// WantIntact checks that the cluster has that many voters and no other members, that the workers get permits, and that
// "pool" has its settings and holders.
func (l *Load) WantIntact(voters int) {
	l.t.Helper()
	ctx := l.t.Context()
	l.AwaitVoters(voters)
	l.AwaitProgress()

	info, err := l.Client.Info(ctx, "pool")
	l.check(err)
	if info.Capacity != 5 || info.Settings.MaxLease == nil || *info.Settings.MaxLease != 2*time.Hour {
		l.t.Errorf("got %+v, want the capacity and MAXLEASE from before", info)
	}
	limits := map[string]int64{}
	for group, err := range l.Client.Groups(ctx, "pool") {
		l.check(err)
		limits[group.Group] = group.Limit
	}
	if limits["acme"] != 3 {
		l.t.Errorf("got the group limits %v, want 3 for acme", limits)
	}

	holders := map[string]int64{}
	for holder, err := range l.Client.Holders(ctx, "pool") {
		l.check(err)
		holders[holder.Holder] = holder.Token
	}
	if !maps.Equal(holders, l.holders) {
		l.t.Errorf("got the holders %v, want %v", holders, l.holders)
	}
	l.hold(fmt.Sprint("after ", l.lastToken))
}

// AwaitVoters waits until the cluster has that many voters and no other members, and all of them answer.
func (l *Load) AwaitVoters(want int) {
	l.t.Helper()
	Await(l.t, func() error {
		nodes, err := admin.Nodes(l.t.Context(), l.Client)
		unfit := func(node wire.Node) bool { return !node.Voter || node.Role == "unreachable" }
		if err == nil && (len(nodes) != want || slices.ContainsFunc(nodes, unfit)) {
			return fmt.Errorf("got the nodes %v, want %d reachable voters", nodes, want)
		}
		return err
	})
}

// AwaitReplication waits until every node has all changes so far. Otherwise a recovery may lose them.
func (l *Load) AwaitReplication() {
	l.t.Helper()
	applied := func() (indexes []int64) {
		nodes, err := admin.Nodes(l.t.Context(), l.Client)
		l.check(err)
		for _, node := range nodes {
			indexes = append(indexes, node.Applied)
		}
		return indexes
	}
	l.AwaitProgress() // which takes the node that answers past the earlier changes
	target := slices.Max(applied())
	l.check(WaitUntil("all nodes have caught up", func() bool { return slices.Min(applied()) >= target }))
}

// Accepts reports whether the cluster accepts a password.
func (l *Load) Accepts(password string) bool {
	l.t.Helper()
	c := must(client.New(client.Config{Addrs: []string{l.addr}, Password: password, RetryTimeout: testutil.Timeout}))
	defer c.Close()
	_, err := c.Info(l.t.Context(), "pool")
	if errors.Is(err, client.ErrRejected) {
		return false
	}
	l.check(err)
	return true
}
