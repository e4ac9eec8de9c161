package checks

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// runWriters are the packages that may store the entry of a run (rule W4 of package run). The stores do so only for the
// dispatcher, a restore or an import.
var runWriters = []string{"dispatch", "store", "replica", "postgres"}

// A file outside of runWriters may store entries, or it may handle the records in them, but not both. Only the dispatcher
// may even make a verdict or a withdrawal.
func TestRuns_W4_onlyTheDispatcherWrites(t *testing.T) {
	eachFile(t, func(path, pkg string) {
		if slices.Contains(runWriters, filepath.Base(pkg)) {
			return
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if use := useOfStore(f); use.decides || use.stores && use.makesRuns {
			t.Errorf("%s may write a run: send the dispatcher a request or a fact instead", path)
		}
	})
}

func TestRuns_W4_theCheckFindsAWriter(t *testing.T) {
	for code, want := range map[string]storeUse{
		`h.entries.Put([]*store.Entry{{Record: r}}, nil)`:  {stores: true, makesRuns: true},
		`h.entries.Write(ctx, []*store.Entry{{Note: n}})`:  {stores: true},
		`e := store.Merge(old, next); h.entries.Put(e, f)`: {stores: true, makesRuns: true},
		`e.Record = r`:                   {makesRuns: true},
		`verdict := e.Lose(now, "died")`: {decides: true},
	} {
		f, err := parser.ParseFile(token.NewFileSet(), "", `package p; import "x/store"; func _() {`+code+`}`, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := useOfStore(f); got != want {
			t.Errorf("%s: got %+v, want %+v", code, got, want)
		}
	}
}

// A storeUse says what a file does with the entries of the history.
type storeUse struct{ stores, makesRuns, decides bool }

func useOfStore(f *ast.File) (use storeUse) {
	importsStore := slices.ContainsFunc(f.Imports, func(i *ast.ImportSpec) bool { return strings.HasSuffix(i.Path.Value, `/store"`) })
	if !importsStore {
		return use
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.KeyValueExpr:
			use.makesRuns = use.makesRuns || hasName(n.Key, "Record")
		case *ast.AssignStmt:
			field, isField := n.Lhs[0].(*ast.SelectorExpr)
			use.makesRuns = use.makesRuns || isField && field.Sel.Name == "Record"
		case *ast.CallExpr:
			use.addCall(n)
		}
		return true
	})
	return use
}

func (use *storeUse) addCall(call *ast.CallExpr) {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return
	}
	switch method.Sel.Name {
	case "Put", "Write", "Commit":
		use.stores = use.stores || len(call.Args) == 2
	case "Merge", "Held":
		use.makesRuns = true
	case "Lose", "LoseByTime", "Withdrawal":
		use.decides = true
	}
}
