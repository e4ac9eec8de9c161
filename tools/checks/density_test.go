package checks

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"testing"
)

const maxTerms = 3 // in one condition

func TestSource_isNotDense(t *testing.T) {
	t.Parallel()
	eachFile(t, func(path, _ string) {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(f) {
			if fault := denseForm(n); fault != "" {
				t.Errorf("%v: %s", fset.Position(n.Pos()), fault)
			}
		}
	})
}

func TestDenseForm(t *testing.T) {
	t.Parallel()
	for statement, want := range map[string]bool{
		"if a && b || c {}":                    false,
		"return a+b+c+d > 0":                   false,
		"switch k { case 1: default: f() }":    false,
		"switch { case a: f(); default: g() }": false,
		"if a && b && c && d {}":               true,
		"ok := a && !(b || (c && d))":          true,
		"if x && f(a || b || c || d) {}":       true,
		"switch { case a: default: f() }":      true,
	} {
		function, err := parser.ParseExpr("func() {" + statement + "}")
		if err != nil {
			t.Fatal(err)
		}
		got := false
		for n := range ast.Preorder(function) {
			got = got || denseForm(n) != ""
		}
		if got != want {
			t.Errorf("%s: refused = %v, want %v", statement, got, want)
		}
	}
}

// denseForm says why n is hard to read and what to write instead, or returns "".
func denseForm(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		if count := countTerms(n); count > maxTerms {
			return fmt.Sprintf("the condition has %d terms, want at most %d: name a part of it, or return early", count, maxTerms)
		}
	case *ast.SwitchStmt:
		isEmpty := func(clause ast.Stmt) bool { return len(clause.(*ast.CaseClause).Body) == 0 }
		if n.Tag == nil && slices.ContainsFunc(n.Body.List, isEmpty) {
			return "the switch has an empty case: test that condition first, and return early"
		}
	}
	return ""
}

// countTerms returns the number of operands that && and || join in e.
func countTerms(e ast.Expr) int {
	e = ast.Unparen(e)
	if not, ok := e.(*ast.UnaryExpr); ok && not.Op == token.NOT {
		return countTerms(not.X)
	}
	if pair, ok := e.(*ast.BinaryExpr); ok && (pair.Op == token.LAND || pair.Op == token.LOR) {
		return countTerms(pair.X) + countTerms(pair.Y)
	}
	return 1
}
