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
)

// library describes a driver, and what its language allows.
type library struct {
	command     []string
	cancelsWait bool // "cancel" ends a task that still waits for its permit
	cancelsWork bool // a loss causes the event "interrupted"
	keepsOrder  bool // requests with async=1 reach the library in the order of their "start" lines
}

var libraries = map[string]library{
	"go":         {command: []string{"go/driver"}, cancelsWait: true, cancelsWork: true},
	"python":     {command: []string{"python/driver", "threads"}},
	"asyncio":    {command: []string{"python/driver", "asyncio"}, cancelsWait: true, cancelsWork: true, keepsOrder: true},
	"typescript": {command: []string{"typescript/driver"}, cancelsWait: true, cancelsWork: true, keepsOrder: true},
	"java":       {command: []string{"java/driver"}, cancelsWait: true, keepsOrder: true},
}

const (
	defaultModes  = "one,three,redis,balancer"
	optionalModes = "frozen,cutoff,killed"
)

var (
	tempDir string    // lasts for all tests, and has a path that is short enough for a Unix socket
	modes   []string  // the selected modes
	drivers []*driver // shared by the tests, because a JVM is slow to start
	results = table{rows: map[string]map[string]string{}}
)

func TestMain(m *testing.M) {
	var err error
	tempDir, err = os.MkdirTemp("", "semserver-sdk-")
	if err != nil {
		log.Panic(err)
	}
	defer os.RemoveAll(tempDir)

	modes = selection("MODES", defaultModes, defaultModes+","+optionalModes)
	allDrivers := strings.Join(slices.Sorted(maps.Keys(libraries)), ",")
	for _, name := range selection("DRIVERS", allDrivers, allDrivers) {
		command := libraries[name].command
		setup := filepath.Join(filepath.Dir(command[0]), "setup")
		if out, err := exec.Command(setup).CombinedOutput(); err != nil {
			log.Panicf("%s: %v\n%s", setup, err, out)
		}
		d, err := startDriver(name, command)
		if err != nil {
			log.Panic(err)
		}
		defer d.kill()
		drivers = append(drivers, d)
	}

	if m.Run() != 0 {
		for _, d := range drivers {
			log.Printf("standard error of %s:\n%s", d.name, d.logTail())
		}
	}
	results.print()
}

// selection returns the names that an environment variable lists. All three lists are separated by commas.
func selection(variable, fallback, valid string) []string {
	names := strings.Split(cmp.Or(os.Getenv(variable), fallback), ",")
	for _, name := range names {
		if !slices.Contains(strings.Split(valid, ","), name) {
			log.Panicf("%s: unknown name %q (valid: %s)", variable, name, valid)
		}
	}
	return names
}

// run runs a test with each driver in each mode, at the same time as other tests. Afterwards, no permit and no waiter
// may be left.
func run(t *testing.T, s setup, test func(*fixture)) {
	t.Parallel()
	runAlone(t, s, test)
}

// runAlone is like run, but no other test runs meanwhile. It is for a test that measures a time, or that needs enough
// CPU time to make others miss their renewals.
func runAlone(t *testing.T, s setup, test func(*fixture)) {
	if s.serial && testing.Short() {
		t.Skip("needs the whole machine for each driver")
	}

	for mode := range strings.FieldsSeq(s.modes) {
		if !slices.Contains(modes, mode) {
			continue
		}
		row := strings.TrimPrefix(t.Name(), "Test") + "\t" + mode
		for _, d := range drivers {
			if s.only != nil && !s.only(d.library) {
				continue
			}
			t.Run(mode+"/"+d.name, func(t *testing.T) {
				if !s.serial {
					t.Parallel()
				}
				t.Cleanup(func() { results.add(row, d.name, t.Failed()) })
				f := newFixture(t, d, mode, s)
				test(f)
				f.awaitNothingLeft()
			})
		}
		if testing.Short() {
			return // the other modes run nightly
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
