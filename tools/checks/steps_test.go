package checks

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

func TestStatements_takeOneStep(t *testing.T) {
	t.Parallel()
	for _, path := range goFiles(t) {
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(f) {
			if fault := hiddenStep(n); fault != "" {
				t.Errorf("%v: %s: write one step on each line", fset.Position(n.Pos()), fault)
			}
		}
	}
}

func TestHiddenStep(t *testing.T) {
	t.Parallel()
	for statement, want := range map[string]bool{
		"if err := f(); err != nil {}":        false,
		"if v, ok = m[k]; ok {}":              false,
		"if a.n++; a.n > 3 {}":                false,
		"switch n := f(); { case n > 0: }":    false,
		"a, b = b, a":                         false,
		"a, b, err := f()":                    false,
		"if a.promised = b; b != a.other {}":  true,
		"if done := f(); p.done {}":           true,
		"if a, b = f(), g(); a {}":            true,
		"if n++; ok {}":                       true,
		"if timer.Stop(); ok {}":              true,
		"if ok {} else if a = b; b {}":        true,
		"switch n := f(); k { case 1: g(n) }": true,
		"switch n++; x.(type) {}":             true,
		"a, b, c := 1, 2, 3":                  true,
		"const a, b, c = 1, 2, 3":             true,
	} {
		function, err := parser.ParseExpr("func() {" + statement + "}")
		if err != nil {
			t.Fatal(err)
		}
		got := false
		for n := range ast.Preorder(function) {
			got = got || hiddenStep(n) != ""
		}
		if got != want {
			t.Errorf("%s: refused = %v, want %v", statement, got, want)
		}
	}
}

// hiddenStep says how n takes more than one step, or returns "".
func hiddenStep(n ast.Node) string {
	switch n := n.(type) {
	case *ast.AssignStmt:
		if len(n.Rhs) > 2 {
			return "the statement assigns three or more values"
		}
	case *ast.ValueSpec:
		if len(n.Values) > 2 {
			return "the declaration has three or more values"
		}
	case *ast.IfStmt:
		if n.Init != nil && !tests([]ast.Expr{n.Cond}, n.Init) {
			return "the condition ignores the statement before it"
		}
	case *ast.SwitchStmt:
		if n.Init != nil && !tests(conditionsOf(n), n.Init) {
			return "the cases ignore the statement before them"
		}
	case *ast.TypeSwitchStmt:
		if n.Init != nil {
			return "the type switch begins with another statement"
		}
	}
	return ""
}

func conditionsOf(s *ast.SwitchStmt) (conditions []ast.Expr) {
	if s.Tag != nil {
		conditions = append(conditions, s.Tag)
	}
	for _, clause := range s.Body.List {
		conditions = append(conditions, clause.(*ast.CaseClause).List...)
	}
	return conditions
}

// tests reports whether conditions use what s assigns. Of new variables, and of the results of a call, one is enough.
func tests(conditions []ast.Expr, s ast.Stmt) bool {
	isUsed := func(target ast.Expr) bool {
		return slices.ContainsFunc(conditions, func(c ast.Expr) bool { return mentions(c, types.ExprString(target)) })
	}
	switch s := s.(type) {
	case *ast.IncDecStmt:
		return isUsed(s.X)
	case *ast.AssignStmt:
		if s.Tok == token.DEFINE || len(s.Rhs) == 1 {
			return slices.ContainsFunc(s.Lhs, isUsed)
		}
		return !slices.ContainsFunc(s.Lhs, func(target ast.Expr) bool { return !isUsed(target) })
	}
	return false
}

// mentions reports whether e contains the expression target. The field in a.b is not the variable b.
func mentions(e ast.Expr, target string) (found bool) {
	ast.Inspect(e, func(n ast.Node) bool {
		if part, ok := n.(ast.Expr); ok && types.ExprString(part) == target {
			found = true
		}
		if field, ok := n.(*ast.SelectorExpr); ok {
			found = found || mentions(field.X, target)
			return false
		}
		return !found
	})
	return found
}
