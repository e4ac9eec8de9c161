package checks

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// hookPackage lets an import of worker/otelworker turn tracing on, so that other workers link no OpenTelemetry.
const hookPackage = "worker/internal/tracing"

// The compiler cannot tell whether such a variable is set, and "go to definition" ends at it.
func TestDoors_noPackageSetsTheVariablesOfAnother(t *testing.T) {
	t.Parallel()
	eachFile(t, func(file, pkg string) {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		if names := backDoors(f); len(names) > 0 && pkg != hookPackage {
			t.Errorf("%s declares or sets %v across packages: call a function, or add a method to a door", file, names)
		}
	})
}

func TestBackDoors(t *testing.T) {
	t.Parallel()
	const source = `package p
import ("` + module + `/a"; c "` + module + `/b"; "` + module + `/` + hookPackage + `"; "flag")
var Hook func()
var (now = func() {}; late, count = func() {}, 1; Other func(any))
func init() { a.F, c.G = nil, nil; tracing.Join = nil; flag.Usage = nil }
func f(a struct{ Field int }) { var local func(); a.Field = 1 }`
	f, err := parser.ParseFile(token.NewFileSet(), "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := backDoors(f), []string{"Hook", "Other", "a.F", "c.G"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// backDoors returns the function variables that f declares without a value, and the variables of our other packages
// that it sets.
func backDoors(f *ast.File) (names []string) {
	for _, decl := range f.Decls {
		if group, ok := decl.(*ast.GenDecl); ok && group.Tok == token.VAR {
			names = append(names, unsetFuncs(group)...)
		}
	}
	imported := ownImports(f)
	for n := range ast.Preorder(f) {
		assignment, ok := n.(*ast.AssignStmt)
		if !ok {
			continue
		}
		for _, target := range assignment.Lhs {
			if member, ok := target.(*ast.SelectorExpr); ok && isPackage(member.X, imported) {
				names = append(names, types.ExprString(member))
			}
		}
	}
	return names
}

func unsetFuncs(group *ast.GenDecl) (names []string) {
	for _, spec := range group.Specs {
		v := spec.(*ast.ValueSpec)
		if _, isFunc := v.Type.(*ast.FuncType); isFunc && len(v.Values) == 0 {
			for _, name := range v.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}

// ownImports returns the names under which f imports our packages, except for hookPackage.
func ownImports(f *ast.File) (names []string) {
	for _, spec := range f.Imports {
		pkg, isOurs := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module+"/")
		if !isOurs || pkg == hookPackage {
			continue
		}
		name := path.Base(pkg)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		names = append(names, name)
	}
	return names
}

func isPackage(e ast.Expr, imported []string) bool {
	id, ok := e.(*ast.Ident)
	return ok && id.Obj == nil && slices.Contains(imported, id.Name) // A local variable has an Obj.
}

// A door is an export that users see and cannot use, so there are few.
func TestDoors_areFew(t *testing.T) {
	t.Parallel()
	want := []string{
		"cluster", "cluster.Node", "discovery", "discovery.Client", "discovery.Registrar", "transport.Port",
	}
	var got []string
	for _, pkg := range public {
		for _, f := range parseWithComments(t, pkg) {
			for _, decl := range f.Decls {
				fn, ok := decl.(*ast.FuncDecl)
				switch {
				case !ok || !isDoor(fn):
					continue
				case fn.Recv == nil:
					got = append(got, pkg)
				default:
					got = append(got, pkg+"."+strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*"))
				}
			}
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the doors are those of %v, want %v", got, want)
	}
}

// isDoor reports whether only our own packages can call fn.
func isDoor(fn *ast.FuncDecl) bool {
	return slices.ContainsFunc(fn.Type.Params.List, func(p *ast.Field) bool { return types.ExprString(p.Type) == "door.Key" })
}
