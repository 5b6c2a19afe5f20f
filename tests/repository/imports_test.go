package repository

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	module = "github.com/semserver/semserver"
	root   = "../.." // of the repository
)

// allowedImports lists the imports that each package may have besides the standard library. An entry that starts
// with a slash is a package of this module. Any other entry is an import path prefix. An unlisted package may import
// only the standard library.
var allowedImports = map[string][]string{
	"semaphore":                  {},
	"fsm":                        {"/internal/backupfile", "/semaphore", "github.com/tidwall/btree", "github.com/tinylib/msgp"},
	"cluster":                    {"/cluster/internal/batcher", "/cluster/internal/forward", "/cluster/internal/membership", "/cluster/internal/storage", "/cluster/internal/transport", "/fsm", "/internal/loglimit", "/internal/timers", "/internal/version", "/semaphore", "github.com/hashicorp", "github.com/prometheus/client_golang"},
	"cluster/internal/storage":   {"github.com/hashicorp", "go.etcd.io/bbolt", "golang.org/x/sys"},
	"cluster/internal/batcher":   {"/cluster/internal/forward", "/fsm", "/semaphore"},
	"cluster/internal/forward":   {"/fsm"},
	"cluster/internal/transport": {"/internal/certreload", "/internal/loglimit", "github.com/hashicorp", "golang.org/x/sys"},
	"cluster/internal/membership": {
		"/cluster/internal/storage", "/cluster/internal/transport", "/internal/loglimit", "/semaphore", "github.com/hashicorp/raft",
	},
	"redisbackend":                 {"/internal/timers", "/redisbackend/internal/conn", "/redisbackend/internal/script", "/semaphore", "github.com/prometheus/client_golang", "github.com/redis/go-redis"},
	"redisbackend/internal/script": {"/semaphore", "github.com/tinylib/msgp"},
	"redisbackend/internal/conn":   {"github.com/redis/go-redis"},
	"server":                       {"/internal/backupfile", "/internal/tlslimit", "/internal/budget", "/internal/loglimit", "/internal/glob", "/internal/filewatch", "/internal/wire", "/semaphore", "/internal/acl", "github.com/tidwall/redcon", "golang.org/x/sync", "github.com/prometheus", "golang.org/x/sys"},
	"internal/backupfile":          {},
	"internal/budget":              {"/internal/loglimit", "github.com/prometheus"},
	"internal/flagonce":            {"github.com/spf13/pflag"},
	"internal/acl":                 {"/internal/glob"},
	"internal/httpapi":             {"/internal/tlslimit", "/internal/budget", "/internal/httpapi/console", "/internal/loglimit", "/internal/monitor", "/internal/wire", "/semaphore", "/server", "/internal/acl", "github.com/prometheus"},
	"internal/httpapi/console":     {},
	"client":                       {"/internal/backupfile", "/internal/resp", "/semaphore", "golang.org/x/sys"},
	"client/semhttp":               {"/client"},
	"cmd/semserver": {
		"/internal/budget", "/internal/filelimit", "/internal/flagonce", "/internal/httpapi", "/internal/loglimit", "/internal/logqueue", "/cluster", "/internal/certreload", "/internal/version", "/internal/monitor", "/internal/semfile", "/redisbackend", "/semaphore", "/server",
		"github.com/spf13/pflag", "github.com/prometheus/client_golang", "github.com/redis/go-redis", "go.yaml.in/yaml",
		"github.com/KimMachineGun/automemlimit", "github.com/dustin/go-humanize",
	},
	"cmd/semctl": {
		"/client", "/client/semhttp", "/cmd/semctl/internal/bench", "/cmd/semctl/internal/proxy", "/cmd/semctl/internal/run", "/cmd/semctl/internal/settings", "/cmd/semctl/internal/termtext", "/cmd/semctl/internal/top", "/internal/filelimit", "/internal/flagonce", "/internal/logqueue", "/internal/resp", "/internal/semfile", "/internal/version", "/internal/wire", "/semaphore",
		"github.com/spf13", "github.com/charmbracelet/x/term", "github.com/muesli/cancelreader", "golang.org/x/sys",
	},
	"cmd/semctl/internal/run":      {"/client", "/cmd/semctl/internal/termtext", "/internal/resp", "/internal/wire", "github.com/charmbracelet/x/ansi", "golang.org/x/sys"},
	"cmd/semctl/internal/proxy":    {"/client", "/client/semhttp", "/cmd/semctl/internal/run", "/internal/loglimit", "/semaphore", "github.com/prometheus/client_golang"},
	"cmd/semctl/internal/settings": {"/client", "/internal/semfile", "/semaphore", "golang.org/x/sync"},
	"cmd/semctl/internal/termtext": {},
	"cmd/semctl/internal/top":      {"/client", "/cmd/semctl/internal/termtext", "charm.land", "github.com/charmbracelet/x/ansi"},
	"cmd/semctl/internal/bench":    {"/client", "/internal/resp", "github.com/HdrHistogram"},
	"internal/certreload":          {"/internal/filewatch"},
	"internal/glob":                {"/semaphore"},
	"internal/filelimit":           {},
	"internal/filewatch":           {},
	"internal/logqueue":            {},
	"internal/resp":                {},
	"internal/testutil":            {},
	"internal/testutil/proxy":      {},
	"internal/testutil/process":    {"/internal/testutil"},
	"internal/testutil/redisd":     {"/internal/testutil/process", "/internal/testutil/resptest"},
	"internal/testutil/resptest":   {"/internal/resp", "/internal/testutil"},
	"internal/semfile":             {"/internal/glob", "/semaphore", "go.yaml.in/yaml"},
	"internal/timers":              {},
	"internal/transcript":          {"/internal/resp", "/internal/testutil"},
	"internal/version":             {},
	"internal/wire":                {"/semaphore"},
	"internal/monitor":             {"/internal/backupfile", "/internal/glob", "/internal/wire", "/semaphore", "github.com/prometheus"},
	"internal/membackend":          {"/fsm", "/semaphore"},
	"semservertest":                {"/internal/membackend", "/server"},
	"internal/semtest":             {"/internal/testutil", "/semaphore"},
}

// packageInfo is the output of "go list" for one package.
type packageInfo struct {
	ImportPath string
	Imports    []string
	Standard   bool
}

// listPackages returns this module's packages and their dependencies, by import path.
func listPackages(t *testing.T) map[string]packageInfo {
	t.Helper()
	list := exec.Command("go", "list", "-deps", "-json=ImportPath,Imports,Standard", module+"/...")
	out, err := list.Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			t.Fatalf("go list: %v: %s", err, exit.Stderr)
		}
		t.Fatal(err)
	}
	all := map[string]packageInfo{}
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p packageInfo
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all[p.ImportPath] = p
	}
}

// forbiddenImports returns the imports of p that are not in allowedImports.
func forbiddenImports(p packageInfo, all map[string]packageInfo) []string {
	allowed := allowedImports[strings.TrimPrefix(p.ImportPath, module+"/")]
	var found []string
	for _, path := range p.Imports {
		if all[path].Standard {
			continue
		}
		ok := slices.ContainsFunc(allowed, func(a string) bool {
			if strings.HasPrefix(a, "/") {
				return path == module+a
			}
			return path == a || strings.HasPrefix(path, a+"/")
		})
		if !ok {
			found = append(found, path)
		}
	}
	return found
}

func TestImportsAreAllowed(t *testing.T) {
	all := listPackages(t)
	for name := range allowedImports {
		if _, ok := all[module+"/"+name]; !ok {
			t.Errorf("allowedImports lists package %s, which does not exist", name)
		}
	}
	for path, p := range all {
		if !strings.HasPrefix(path, module+"/") || strings.HasPrefix(path, module+"/tests") {
			continue
		}
		for _, v := range forbiddenImports(p, all) {
			t.Errorf("package %s imports %s, which is not in allowedImports", path, v)
		}
	}
}

func TestForbiddenImportsAreDetected(t *testing.T) {
	all := map[string]packageInfo{"time": {Standard: true}}
	p := packageInfo{ImportPath: module + "/fsm", Imports: []string{
		"time", module + "/semaphore", "github.com/tidwall/btree", "github.com/tidwall/btrees", module + "/cluster",
	}}

	got := forbiddenImports(p, all)

	if want := []string{"github.com/tidwall/btrees", module + "/cluster"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// walkGoFiles calls visit for every Go file in the repository.
func walkGoFiles(t *testing.T, visit func(path string, text []byte)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && strings.HasPrefix(d.Name(), "."):
			return filepath.SkipDir
		case d.IsDir() || filepath.Ext(path) != ".go":
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		visit(path, text)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestNoTodos(t *testing.T) {
	markers := [][]byte{[]byte("TO" + "DO"), []byte("FIX" + "ME")}
	walkGoFiles(t, func(path string, text []byte) {
		for _, marker := range markers {
			if bytes.Contains(text, marker) {
				t.Errorf("%s contains %s; finish the work or open an issue", path, marker)
			}
		}
	})
}

func TestEveryPackageHasDocFile(t *testing.T) {
	for name := range allowedImports {
		if _, err := os.Stat(filepath.Join(root, name, "doc.go")); err != nil {
			t.Errorf("package %s needs a doc.go: %v", name, err)
		}
	}
}
