package checks

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A program that follows the manual of the last release must build with this source, unless the changelog has the step.
func TestChangelog_hasEachStepForTheGoCodeOfTheLastManual(t *testing.T) {
	t.Parallel()
	files := releasedFiles(t, "README.md", "docs/*.md", "examples/*.go", "*/api.txt")
	manual := readGoManual(t, files)
	if len(manual.names) < 100 || len(manual.programs) < 20 {
		t.Fatalf("the manual seems to have only %d names and %d programs", len(manual.names), len(manual.programs))
	}
	for _, fault := range manual.faults(compiledImporter(t, manual.imports()), newestChanges(t)) {
		t.Error(fault)
	}
	t.Logf("the manual has %d names and %d programs", len(manual.names), len(manual.programs))
}

// releasedFiles returns the texts of the files of the last release that match these pathspecs of git.
func releasedFiles(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	data, err := exec.CommandContext(t.Context(), "git", append([]string{"archive", "--format=zip", "-0", lastRelease(t), "--"}, patterns...)...).Output()
	if err != nil {
		t.Fatalf("read %q of the last release: %v", patterns, err)
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}
	files := make(map[string]string)
	for _, f := range archive.File {
		if f.FileInfo().IsDir() {
			continue
		}
		content, err := fs.ReadFile(archive, f.Name)
		if err != nil {
			t.Fatal(err)
		}
		files[f.Name] = string(content)
	}
	return files
}

// A goName is a name at the top level of a package, or a field or method of such a type. pkg is a directory of the module.
type goName struct{ pkg, name, member string }

// String returns the form that the changelog must have: package.Name, or Type.Member.
func (n goName) String() string {
	if n.member != "" {
		return n.name + "." + n.member
	}
	return path.Base(n.pkg) + "." + n.name
}

// A goManual is what a release has shown of its Go API.
type goManual struct {
	fset     *token.FileSet
	names    []goName
	programs [][]*ast.File
}

// bareValue matches a variable or a constant in api.txt, which has neither its type nor its value.
var bareValue = regexp.MustCompile(`(?m)^(var|const) \w+$`)

// readGoManual reads the pages, the examples and the files api.txt among the files of a release.
func readGoManual(t *testing.T, files map[string]string) *goManual {
	t.Helper()
	m := &goManual{fset: token.NewFileSet()}
	examples, apis := make(map[string][]*ast.File), make(map[string]*ast.File)
	var pages []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		dir := path.Dir(name)
		switch {
		case path.Ext(name) == ".md":
			pages = append(pages, files[name])
			m.addProgramsOf(t, files[name])
		case path.Base(name) == "api.txt":
			apis[dir] = m.parse(t, name, "package api\n"+bareValue.ReplaceAllString(files[name], "$0 = 0"))
		case !strings.HasSuffix(name, "_test.go"):
			examples[dir] = append(examples[dir], m.parse(t, name, files[name]))
		}
	}
	m.programs = slices.AppendSeq(m.programs, maps.Values(examples))
	m.names = namesOfManual(strings.Join(pages, "\n"), apis)
	return m
}

func (m *goManual) parse(t *testing.T, name, source string) *ast.File {
	t.Helper()
	f, err := parser.ParseFile(m.fset, name, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// goFileBlock matches a block that is a whole file, with the name before it. tools/manual/doc.go has that rule.
var goFileBlock = regexp.MustCompile("(?s)`([\\w/]+\\.go)`:\n\n(?:<!--[^\n]*\n)*```go\n(package .*?)```")

// addProgramsOf adds the programs of a page. If the page replaces a file, the program counts both before and after.
func (m *goManual) addProgramsOf(t *testing.T, page string) {
	t.Helper()
	dirs := make(map[string]map[string]*ast.File)
	add := func(files map[string]*ast.File) { m.programs = append(m.programs, slices.Collect(maps.Values(files))) }
	for _, block := range goFileBlock.FindAllStringSubmatch(page, -1) {
		name, dir := block[1], path.Dir(block[1])
		if dirs[dir] == nil {
			dirs[dir] = make(map[string]*ast.File)
		} else if dirs[dir][name] != nil {
			add(dirs[dir])
		}
		dirs[dir][name] = m.parse(t, name, block[2])
	}
	for _, files := range dirs {
		add(files)
	}
}

var (
	inlineCode    = regexp.MustCompile("`[^`\n]+`")
	qualifiedName = regexp.MustCompile(`\b([a-z]+)\.([A-Z]\w*)`)
	exportedWord  = regexp.MustCompile(`\b[A-Z]\w*`)
)

// namesOfManual returns the names of apis that the manual shows. A name at the top level counts with its package, or alone in
// backquotes. A field or a method counts if the manual's code has that word, and a name that counts leads to its type.
func namesOfManual(manual string, apis map[string]*ast.File) (names []goName) {
	// In the manual, context is Go's package.
	dirs := map[string]string{}
	for dir := range apis {
		if dir != "context" {
			dirs[path.Base(dir)] = dir
		}
	}
	inline := strings.Join(inlineCode.FindAllString(manual, -1), " ")
	code := inline + lineComment.ReplaceAllString(strings.Join(goBlock.FindAllString(manual, -1), "\n"), "")
	words := exportedWord.FindAllString(code, -1)
	declared := declarations(apis)
	add := func(n goName) {
		if declared[n] != nil && !slices.Contains(names, n) {
			names = append(names, n)
		}
	}
	shownPackages := make(map[string]bool)
	for _, m := range qualifiedName.FindAllStringSubmatch(code, -1) {
		add(goName{pkg: dirs[m[1]], name: m[2]})
		shownPackages[dirs[m[1]]] = true
	}
	for _, m := range regexp.MustCompile("`\\*?([A-Z]\\w*)").FindAllStringSubmatch(inline, -1) {
		for dir := range shownPackages {
			add(goName{pkg: dir, name: m[1]})
		}
	}
	slices.Sort(words)
	words = slices.Compact(words)
	for i := 0; i < len(names); i++ {
		n := names[i]
		for _, word := range words {
			add(goName{n.pkg, n.name, word})
		}
		for _, used := range typesIn(declared[n], n.pkg, dirs) {
			add(used)
		}
	}
	return names
}

// declarations returns the node that declares each name of apis. That of a struct or an interface lacks its members.
func declarations(apis map[string]*ast.File) map[goName]ast.Node {
	all := make(map[goName]ast.Node)
	for pkg, api := range apis {
		for node := range ast.Preorder(api) {
			switch d := node.(type) {
			case *ast.ValueSpec:
				all[goName{pkg: pkg, name: d.Names[0].Name}] = d.Names[0]
			case *ast.FuncDecl:
				n := goName{pkg: pkg, name: d.Name.Name}
				if d.Recv != nil {
					n = goName{pkg, exportedWord.FindString(types.ExprString(d.Recv.List[0].Type)), d.Name.Name}
				}
				all[n] = d.Type
			case *ast.TypeSpec:
				declareType(all, pkg, d)
			}
		}
	}
	return all
}

func declareType(all map[goName]ast.Node, pkg string, spec *ast.TypeSpec) {
	var members *ast.FieldList
	switch typ := spec.Type.(type) {
	case *ast.StructType:
		members = typ.Fields
	case *ast.InterfaceType:
		members = typ.Methods
	default:
		all[goName{pkg: pkg, name: spec.Name.Name}] = typ
		return
	}
	all[goName{pkg: pkg, name: spec.Name.Name}] = spec.Name
	for _, member := range members.List {
		for _, name := range member.Names {
			all[goName{pkg, spec.Name.Name, name.Name}] = member.Type
		}
	}
}

// typesIn returns the names that a declaration of pkg uses. dirs has the directory of each package.
func typesIn(declaration ast.Node, pkg string, dirs map[string]string) (used []goName) {
	ast.Inspect(declaration, func(node ast.Node) bool {
		switch e := node.(type) {
		case *ast.SelectorExpr:
			used = append(used, goName{pkg: dirs[types.ExprString(e.X)], name: e.Sel.Name})
			return false
		case *ast.Ident:
			used = append(used, goName{pkg: pkg, name: e.Name})
		}
		return true
	})
	return used
}

// imports returns the packages that the names and the programs need.
func (m *goManual) imports() (paths []string) {
	for _, n := range m.names {
		paths = append(paths, module+"/"+n.pkg)
	}
	for _, f := range slices.Concat(m.programs...) {
		for _, spec := range f.Imports {
			paths = append(paths, strings.Trim(spec.Path.Value, `"`))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// An importerFunc is a [types.Importer].
type importerFunc func(pkg string) (*types.Package, error)

func (f importerFunc) Import(pkg string) (*types.Package, error) { return f(pkg) }

// faults returns what no longer builds with the packages of today, and is not named in backquotes in changes.
func (m *goManual) faults(today types.Importer, changes string) (faults []string) {
	report := func(name, fault string) {
		if !strings.Contains(changes, "`"+name+"`") {
			faults = append(faults, fmt.Sprintf("%s: restore that, or give the step for `%s` in CHANGELOG.md", fault, name))
		}
	}
	for _, n := range m.names {
		if pkg, err := today.Import(module + "/" + n.pkg); err != nil {
			report(n.pkg, "the package "+n.pkg+" is gone")
		} else if !isDeclaredIn(pkg, n) {
			report(n.String(), n.String()+" is gone")
		}
	}
	asUser := importerFunc(func(path string) (*types.Package, error) {
		if strings.Contains(path, "/internal/") {
			return nil, errors.New("it is internal")
		}
		return today.Import(path)
	})
	for _, files := range m.programs {
		config := types.Config{Importer: asUser, Error: func(err error) {
			if e, ok := errors.AsType[types.Error](err); ok {
				report(m.culprit(files, e.Pos), e.Error())
			}
		}}
		_, _ = config.Check("main", m.fset, files, nil) // config.Error gets each error.
	}
	slices.Sort(faults)
	return slices.Compact(faults)
}

// culprit returns the name that excuses an error in a program: the package that it cannot import, or else the file.
func (m *goManual) culprit(files []*ast.File, at token.Pos) string {
	for _, f := range files {
		for _, spec := range f.Imports {
			if spec.Pos() <= at && at < spec.End() {
				return strings.TrimPrefix(strings.Trim(spec.Path.Value, `"`), module+"/")
			}
		}
	}
	return m.fset.Position(at).Filename
}

func isDeclaredIn(pkg *types.Package, n goName) bool {
	found := pkg.Scope().Lookup(n.name)
	if found != nil && n.member != "" {
		found, _, _ = types.LookupFieldOrMethod(found.Type(), true, nil, n.member)
	}
	return found != nil
}

func TestGoManual_findsWhatNoLongerBuilds(t *testing.T) {
	t.Parallel()
	const (
		node  = "type Node struct { Name, Secret string }\n"
		start = "func Start(name string) *Node\n"
		drain = "func (n *Node) Drain()\n"
		spare = "func Spare()\n"
	)
	manual := readGoManual(t, map[string]string{
		"cluster/api.txt": node + start + drain + spare,
		"docs/go.md": "Call `Drain`, and read `node.Name`. Write `a/main.go`:\n\n```go\npackage main\n" +
			"import \"" + module + "/cluster\"\nfunc main() { cluster.Start(\"a\") }\n```",
	})
	for name, c := range map[string]struct {
		today, changes string
		want           []string
	}{
		"nothing has changed":        {node + start + drain + spare, "", nil},
		"only unshown names go":      {"type Node struct { Name string }\n" + start + drain, "", nil},
		"a method goes":              {node + start, "`Drain` is faster", []string{"`Node.Drain`"}},
		"a method goes, with a step": {node + start, "Replace `Node.Drain`", nil},
		"a field goes":               {"type Node struct{}\n" + start + drain, "", []string{"`Node.Name`"}},
		"a function goes":            {node + drain, "", []string{"`a/main.go`", "`cluster.Start`"}},
		"a signature changes":        {node + "func Start(id int) *Node\n" + drain, "", []string{"`a/main.go`"}},
	} {
		source := manual.parse(t, "cluster.go", "package cluster\n"+c.today)
		today, err := (&types.Config{IgnoreFuncBodies: true}).Check(module+"/cluster", manual.fset, []*ast.File{source}, nil)
		if err != nil {
			t.Fatal(err)
		}
		faults := manual.faults(importerFunc(func(string) (*types.Package, error) { return today, nil }), c.changes)
		if diff := cmp.Diff(c.want, inlineCode.FindAllString(strings.Join(faults, "\n"), -1)); diff != "" {
			t.Errorf("%s: the faults are %q, and want other steps:\n%s", name, faults, diff)
		}
	}
}
