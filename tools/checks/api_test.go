package checks

import (
	"bytes"
	"flag"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/printer"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var accept = flag.Bool("accept", false, "write what packages export to their api.txt")

// public lists the packages that programs of users can import.
var public = []string{
	"builtin/echo", "builtin/search", "client", "cluster", "clustertest", "context", "discovery", "fault", "identity", "telemetry", "transport",
	"server", "service", "telemetry/sampling", "transport/broker", "worker",
}

// What a package exports, methods and fields included, stands in its api.txt, so that
// nobody changes it without noticing: the diff is reviewed.
func TestAPI_isReviewed(t *testing.T) {
	for _, pkg := range public {
		got, file := exported(t, pkg), filepath.Join(pkg, "api.txt")
		if *accept {
			if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
			t.Errorf("package %s exports something else than %s says; \"make api\" accepts it:\n%s", pkg, file, diff)
		}
	}
}

// gaps are what comments leave behind, and a remark on what is not exported;
// aligned is what stands in columns.
var gaps, aligned = regexp.MustCompile(`\n(\s*// contains filtered[^\n]*)?\n`), regexp.MustCompile(`(\S)\t+`)

// exported returns the declarations of what pkg exports, without comments and values.
func exported(t *testing.T, pkg string) string {
	t.Helper()
	p := parsePackage(t, pkg)
	var decls []string
	values := func(all []*doc.Value) {
		for _, v := range all {
			for _, name := range v.Names {
				if ast.IsExported(name) {
					decls = append(decls, v.Decl.Tok.String()+" "+name)
				}
			}
		}
	}
	values(p.Consts)
	values(p.Vars)
	decls = append(decls, p.signatures(t, p.Funcs)...)
	for _, typ := range p.Types {
		values(typ.Consts)
		values(typ.Vars)
		decls = append(decls, p.signatures(t, typ.Funcs)...)
		decls = append(decls, p.signatures(t, typ.Methods)...)
		decls = append(decls, p.format(t, typ.Decl))
	}
	slices.Sort(decls)
	return strings.Join(decls, "\n") + "\n"
}

// A parsedPackage holds the exported declarations of a package.
type parsedPackage struct {
	*doc.Package
	fset *token.FileSet
}

func parsePackage(t *testing.T, pkg string) parsedPackage {
	t.Helper()
	p := parsedPackage{fset: token.NewFileSet()}
	paths, err := filepath.Glob(filepath.Join(pkg, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var files []*ast.File
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(p.fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	if p.Package, err = doc.NewFromFiles(p.fset, files, module+"/"+pkg); err != nil {
		t.Fatal(err)
	}
	return p
}

// signatures returns the declarations of funcs without their bodies.
func (p parsedPackage) signatures(t *testing.T, funcs []*doc.Func) (decls []string) {
	t.Helper()
	for _, f := range funcs {
		f.Decl.Body = nil
		decls = append(decls, p.format(t, f.Decl))
	}
	return decls
}

func (p parsedPackage) format(t *testing.T, decl ast.Decl) string {
	t.Helper()
	var b bytes.Buffer
	if err := printer.Fprint(&b, p.fset, decl); err != nil {
		t.Fatal(err)
	}
	return aligned.ReplaceAllString(gaps.ReplaceAllString(b.String(), "\n"), "$1 ")
}
