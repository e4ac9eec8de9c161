package discovery

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestCore_isPure checks that the files core*.go and wire_*.go have no clock, lock, goroutine, randomness or I/O.
// Otherwise a simulation would not replay from its seed.
func TestCore_isPure(t *testing.T) {
	const module = "github.com/tandem-actors/tandem/"
	imports := []string{
		"cmp", "errors", "fmt", "maps", "slices", "strings", "time",
		module + "fault", module + "identity", module + "internal/base/actorname", module + "internal/link/finding",
	}
	wireImports := slices.Concat(imports, []string{
		"bytes", "encoding/binary", "hash/fnv", "math", "strconv", "unicode/utf8",
		"github.com/fxamacker/cbor/v2", "github.com/google/uuid", module + "internal/base/must", module + "internal/base/namespace",
		module + "internal/base/release",
	})
	fset := token.NewFileSet()
	core := parseSources(t, fset, "core*.go")
	for _, f := range core {
		checkPure(t, fset, f, imports)
	}
	wire := parseSources(t, fset, "wire_*.go")
	for _, f := range wire {
		checkPure(t, fset, f, wireImports)
	}

	// They use nothing from other files, except from those of the registrar, which declare the core's commands and
	// events. Without an importer there are other errors too, which say nothing about that.
	config := types.Config{Error: func(err error) {
		e := err.(types.Error)
		isPure := !strings.HasPrefix(fset.Position(e.Pos).Filename, "registrar")
		if isPure && strings.HasPrefix(e.Msg, "undefined: ") && e.Msg != "undefined: cbor" { // Its path ends in v2.
			t.Errorf("%v, which an impure file declares", e)
		}
	}}
	config.Check("discovery", fset, slices.Concat(core, wire, parseSources(t, fset, "registrar*.go")), nil)
}

// parseSources parses the files that match pattern and are not tests.
func parseSources(t *testing.T, fset *token.FileSet, pattern string) (files []*ast.File) {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	if len(names) < 2 {
		t.Fatalf("%s matches only %v", pattern, names)
	}
	for _, name := range names {
		f, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}

// checkPure reports what is impure in a file, given the allowed imports.
func checkPure(t *testing.T, fset *token.FileSet, f *ast.File, imports []string) {
	t.Helper()
	for _, spec := range f.Imports {
		if path, err := strconv.Unquote(spec.Path.Value); err != nil || !slices.Contains(imports, path) {
			t.Errorf("%v: imports %s", fset.Position(spec.Pos()), spec.Path.Value)
		}
	}
	clock := []string{"Now", "Since", "Until", "After", "AfterFunc", "Sleep", "NewTimer", "NewTicker", "Tick"}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt, *ast.SelectStmt, *ast.ChanType, *ast.SendStmt:
			t.Errorf("%v: %T", fset.Position(n.Pos()), n)
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.Ident)
			if ok && (x.Name == "time" && slices.Contains(clock, n.Sel.Name) ||
				(x.Name == "identity" || x.Name == "uuid") && strings.HasPrefix(n.Sel.Name, "New")) {
				t.Errorf("%v: %s.%s", fset.Position(n.Pos()), x.Name, n.Sel.Name)
			}
		}
		return true
	})
}
