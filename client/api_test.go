package client

import (
	"bytes"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/semserver/semserver"

// stablePackages are the packages for which docs/operation/install.md promises compatibility.
var stablePackages = []string{module + "/client", module + "/semservertest"}

// A type from any other package would let a patch release break the programs that use this API.
func TestAPIExposesOnlyStableTypes(t *testing.T) {
	t.Parallel()
	for _, path := range stablePackages {
		for _, name := range unstableTypes(t, path) {
			t.Errorf("the API of %s exposes %s", path, name)
		}
	}
}

func TestUnstableTypesAreDetected(t *testing.T) {
	t.Parallel()
	got := unstableTypes(t, module+"/internal/testing/membackend")
	if want := module + "/semaphore.Limits"; !slices.Contains(got, want) {
		t.Errorf("unstable types = %q, want %s among them", got, want)
	}
}

// unstableTypes returns the types that a user of a package can reach, apart from those of the package
// itself, of stable packages and of the standard library.
func unstableTypes(t *testing.T, path string) []string {
	pkg, err := importer.ForCompiler(token.NewFileSet(), "gc", openExportData).Import(path)
	wantErr(t, err, nil)

	var unstable []string
	seen := map[types.Type]bool{}
	var visit func(types.Type)
	visit = func(typ types.Type) {
		typ = types.Unalias(typ)
		if seen[typ] {
			return
		}
		seen[typ] = true

		if named, ok := typ.(*types.Named); ok && named.Obj().Pkg() != pkg {
			if !isStable(named.Obj().Pkg()) {
				unstable = append(unstable, named.String())
			}
			for argument := range named.TypeArgs().Types() {
				visit(argument)
			}
			return
		}
		for _, part := range exportedParts(typ) {
			visit(part)
		}
	}
	for _, name := range pkg.Scope().Names() {
		if token.IsExported(name) {
			visit(pkg.Scope().Lookup(name).Type())
		}
	}
	return unstable
}

func isStable(pkg *types.Package) bool {
	if pkg == nil { // the type is predeclared, like error
		return true
	}
	firstElement, _, _ := strings.Cut(pkg.Path(), "/")
	isStandard := !strings.Contains(firstElement, ".")
	return isStandard || slices.Contains(stablePackages, pkg.Path())
}

// exportedParts returns the types that another package can reach from typ in one step.
func exportedParts(typ types.Type) []types.Type {
	var parts []types.Type
	switch typ := typ.(type) {
	case *types.Named:
		parts = append(parts, typ.Underlying())
		for method := range typ.Methods() {
			if method.Exported() {
				parts = append(parts, method.Type())
			}
		}
	case *types.Struct:
		for field := range typ.Fields() {
			if field.Exported() || field.Embedded() {
				parts = append(parts, field.Type())
			}
		}
	case *types.Interface:
		for method := range typ.Methods() {
			parts = append(parts, method.Type())
		}
	case *types.Signature:
		parts = append(parts, typ.Params(), typ.Results())
	case *types.Tuple:
		for variable := range typ.Variables() {
			parts = append(parts, variable.Type())
		}
	case *types.Map:
		parts = append(parts, typ.Key(), typ.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		parts = append(parts, typ.Elem())
	}
	return parts
}

// openExportData returns the compiler's description of a package.
func openExportData(path string) (io.ReadCloser, error) {
	file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		return nil, err
	}
	return os.Open(string(bytes.TrimSpace(file)))
}
