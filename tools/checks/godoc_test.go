package checks

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// go doc and pkg.go.dev show a method or a field only in the package that declares it, and follow no alias. So users
// cannot read those that an internal package declares, or that belong to an unexported type behind an alias. An alias
// of an internal type must therefore name them all in its own comment.
func TestAPI_methodsAndFieldsCanBeRead(t *testing.T) {
	t.Parallel()
	for dir, pkg := range importPackages(t, public) {
		for _, name := range pkg.Scope().Names() {
			typ, ok := pkg.Scope().Lookup(name).(*types.TypeName)
			if !ok || !typ.Exported() {
				continue
			}
			if typ.IsAlias() && describesMembers(t, dir, typ) {
				continue
			}
			for _, fault := range unreadable(typ.Type()) {
				t.Errorf("%s.%s %s, so go doc does not show it: declare it in an importable package", pkg.Name(), name, fault)
			}
		}
	}
}

// describesMembers reports whether the comment of alias, in the package dir, names all its exported fields and methods.
func describesMembers(t *testing.T, dir string, alias *types.TypeName) bool {
	t.Helper()
	var words []string
	for _, f := range parseWithComments(t, dir) {
		for _, decl := range f.Decls {
			if d, ok := decl.(*ast.GenDecl); ok && d.Tok == token.TYPE && d.Specs[0].(*ast.TypeSpec).Name.Name == alias.Name() {
				words = strings.FieldsFunc(d.Doc.Text(), func(r rune) bool { return !unicode.IsLetter(r) })
			}
		}
	}
	return !slices.ContainsFunc(membersOf(types.Unalias(alias.Type())), func(member types.Object) bool {
		return member.Exported() && !slices.Contains(words, member.Name())
	})
}

// importPackages compiles packages of the module, and returns their types by directory.
func importPackages(t *testing.T, dirs []string) map[string]*types.Package {
	t.Helper()
	var paths []string
	for _, dir := range dirs {
		paths = append(paths, module+"/"+dir)
	}
	imports, packages := compiledImporter(t, paths), map[string]*types.Package{}
	for i, dir := range dirs {
		var err error
		if packages[dir], err = imports.Import(paths[i]); err != nil {
			t.Fatalf("compile %s: %v", dir, err)
		}
	}
	return packages
}

// compiledImporter compiles the packages with these paths, which the other tests need anyway. One that is missing or has an
// error fails when it is imported.
func compiledImporter(t *testing.T, paths []string) types.Importer {
	t.Helper()
	list := exec.CommandContext(t.Context(), "go", append([]string{"list", "-e", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)
	list.Stderr = t.Output()
	out, err := list.Output()
	if err != nil {
		t.Fatalf("compile %s: %v", paths, err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
}

// unreadable describes the parts of an exported type that have no page in the documentation.
func unreadable(typ types.Type) (faults []string) {
	typ = types.Unalias(typ)
	if named, ok := typ.(*types.Named); ok && (isInternal(named.Obj()) || !named.Obj().Exported()) {
		return []string{fmt.Sprint("is an alias of ", named)}
	}
	for _, member := range membersOf(typ) {
		if member.Exported() && isInternal(member) {
			faults = append(faults, fmt.Sprintf("has %s from %s", member.Name(), member.Pkg().Path()))
		}
	}
	slices.Sort(faults)
	return slices.Compact(faults)
}

// membersOf returns the fields and methods of typ.
func membersOf(typ types.Type) []types.Object {
	members := fieldsOf(typ, nil)
	for _, receiver := range []types.Type{typ, types.NewPointer(typ)} { // A pointer to an interface has no methods.
		for method := range types.NewMethodSet(receiver).Methods() {
			members = append(members, method.Obj())
		}
	}
	return members
}

// fieldsOf appends the fields of a struct to seen, with those of the structs that it embeds.
func fieldsOf(typ types.Type, seen []types.Object) []types.Object {
	if pointer, ok := typ.Underlying().(*types.Pointer); ok {
		typ = pointer.Elem()
	}
	fields, ok := typ.Underlying().(*types.Struct)
	if !ok {
		return seen
	}
	for field := range fields.Fields() {
		if slices.Contains(seen, types.Object(field)) {
			continue
		}
		seen = append(seen, field)
		if field.Embedded() {
			seen = fieldsOf(field.Type(), seen)
		}
	}
	return seen
}

func isInternal(o types.Object) bool {
	return o.Pkg() != nil && strings.Contains(o.Pkg().Path()+"/", "/internal/")
}
