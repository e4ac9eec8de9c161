package checks

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A function that neither the manual nor an example shows is likely to serve only our commands.
func TestAPI_functionsOfClusterAreShownToUsers(t *testing.T) {
	t.Parallel()
	// These were released with only their doc comments. Add none.
	unshown := []string{
		"CancelAll", "Current", "Isolated", "LateResult", "MaxMessage", "OnEnd", "Once", "Ready", "Result", "Self", "State",
		"Stats", "Subscribe", "Try", "UnmarshalCBOR", "UnmarshalJSON", "Unwrap", "Use", "Waiting", "WaitingSince", "WithArg",
		"WithLateMessages",
	}
	shown := namesShown(t, "docs/*.md", "examples/*/*.go", "cluster/example*_test.go")
	for _, f := range parseWithComments(t, "cluster") {
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || !isPublicFunc(fn) {
				continue
			}
			if name := fn.Name.Name; !shown[name] && !slices.Contains(unshown, name) {
				t.Errorf("cluster exports %s, which no page or example shows: show it, or move it to an internal package", name)
			}
		}
	}
}

// namesShown returns the capitalized names that follow a dot or a backquote in the files that match the patterns.
func namesShown(t *testing.T, patterns ...string) map[string]bool {
	t.Helper()
	name := regexp.MustCompile("[.`][A-Z][[:word:]]*")
	shown := make(map[string]bool)
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(pattern) // The patterns are valid.
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range name.FindAll(text, -1) {
				shown[string(match[1:])] = true
			}
		}
	}
	return shown
}

// parseWithComments parses the files of pkg, without its tests.
func parseWithComments(t *testing.T, pkg string) (files []*ast.File) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(pkg, "*.go")) // The pattern is valid.
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}

// isPublicFunc reports whether users can call fn.
func isPublicFunc(fn *ast.FuncDecl) bool {
	if isDoor(fn) {
		return false
	}
	if fn.Recv != nil {
		for n := range ast.Preorder(fn.Recv.List[0].Type) {
			if typeName, ok := n.(*ast.Ident); ok {
				return typeName.IsExported() && fn.Name.IsExported()
			}
		}
	}
	return fn.Name.IsExported()
}
