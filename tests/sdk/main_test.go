//go:build sdk

package sdk

import (
	"cmp"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/semserver/semserver/tests/internal/node"
)

// commands maps the name of each driver to its command line.
var commands = map[string][]string{
	"python":     {"python/driver", "threads"},
	"asyncio":    {"python/driver", "asyncio"},
	"typescript": {"typescript/driver"},
	"java":       {"java/driver"},
}

var (
	binary  string    // the path of semserver
	drivers []*driver // shared by the tests, because a JVM is slow to start
	results = table{rows: map[string]map[string]string{}}
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "semserver-sdk-")
	if err != nil {
		log.Panic(err)
	}
	defer os.RemoveAll(dir)
	if binary, err = node.Build(dir); err != nil {
		log.Panic(err)
	}
	all := strings.Join(slices.Sorted(maps.Keys(commands)), ",")
	for name := range strings.SplitSeq(cmp.Or(os.Getenv("DRIVERS"), all), ",") {
		if commands[name] == nil {
			log.Panicf("unknown driver %q (valid: %s)", name, all)
		}
		setup := filepath.Join(filepath.Dir(commands[name][0]), "setup")
		if out, err := exec.Command(setup).CombinedOutput(); err != nil {
			log.Panicf("%s: %v\n%s", setup, err, out)
		}
		d, err := startDriver(name)
		if err != nil {
			log.Panic(err)
		}
		defer d.kill()
		drivers = append(drivers, d)
	}
	if m.Run() != 0 {
		for _, d := range drivers {
			log.Printf("standard error of %s:\n%s", d.name, &d.stderr)
		}
	}
	results.print()
}

// run runs a test with each driver in each mode. Afterwards, no permit and no waiter may be left.
func run(t *testing.T, config servers, test func(*fixture)) {
	t.Parallel()
	runAlone(t, config, test)
}

// runAlone is like run, for a test that needs enough CPU time to make others miss their renewals.
func runAlone(t *testing.T, config servers, test func(*fixture)) {
	for mode := range strings.FieldsSeq(config.modes) {
		row := strings.TrimPrefix(t.Name(), "Test") + "\t" + mode
		for _, d := range drivers {
			t.Run(mode+"/"+d.name, func(t *testing.T) {
				t.Parallel()
				t.Cleanup(func() { results.add(row, d.name, t.Failed()) })
				f := &fixture{T: t, driver: d}
				f.startServers(mode, config)
				test(f)
				f.awaitNothingLeft()
			})
		}
	}
}

// table holds the result of each test by driver.
type table struct {
	mu   sync.Mutex
	rows map[string]map[string]string
}

func (t *table) add(row, driver string, failed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rows[row] == nil {
		t.rows[row] = map[string]string{}
	}
	if failed {
		t.rows[row][driver] = "FAILED"
	} else if t.rows[row][driver] == "" {
		t.rows[row][driver] = "ok"
	}
}

func (t *table) print() {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprint(w, "test\tmode")
	for _, d := range drivers {
		fmt.Fprint(w, "\t", d.name)
	}
	for _, row := range slices.Sorted(maps.Keys(t.rows)) {
		fmt.Fprint(w, "\n", row)
		for _, d := range drivers {
			fmt.Fprint(w, "\t", cmp.Or(t.rows[row][d.name], "-"))
		}
	}
	fmt.Fprintln(w)
}
