package checks

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"testing"
)

const (
	maxTerms   = 3   // in one condition
	maxMethods = 100 // of one type
)

func TestSource_isNotDense(t *testing.T) {
	t.Parallel()
	methods := make(map[string]int)
	eachFile(t, func(path, pkg string) {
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
		for _, name := range receiverTypes(f) {
			methods[pkg+"."+name]++
		}
	})
	for name, count := range methods {
		if count > maxMethods {
			t.Errorf("%s has %d methods, want at most %d: move a subject and its state to a new type", name, count, maxMethods)
		}
	}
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

func TestReceiverTypes(t *testing.T) {
	t.Parallel()
	const source = "package p; func f() {}; func (a) f() {}; func (x *a) g() {}; func (x *b[K, V]) f() {}"
	f, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := receiverTypes(f), []string{"a", "a", "b"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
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

// receiverTypes returns the name of the receiver's type for each method in f.
func receiverTypes(f *ast.File) (names []string) {
	for _, decl := range f.Decls {
		method, ok := decl.(*ast.FuncDecl)
		if !ok || method.Recv == nil {
			continue
		}
		for n := range ast.Preorder(method.Recv.List[0].Type) {
			if id, ok := n.(*ast.Ident); ok {
				names = append(names, id.Name)
				break // Any further names are type parameters.
			}
		}
	}
	return names
}
