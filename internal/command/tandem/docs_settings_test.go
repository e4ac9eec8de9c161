package tandem

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/tandem-actors/tandem/internal/command/node"
	"github.com/tandem-actors/tandem/internal/gateway/mcptool"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/testkit"
)

func TestDocs_settings(t *testing.T) {
	top := documented(t)
	var nodes strings.Builder
	nodes.WriteString("| flag | in the file, and variable | default | meaning |\n|---|---|---|---|\n")
	start := find(t, top, "start")
	for _, flag := range settingFlags {
		start.Flag(flag).Hidden = false
	}
	eachFlag(start, func(f *pflag.Flag, flag, byDefault, meaning string) {
		names := ""
		for _, k := range node.Keys() {
			if k.Flag == f.Name {
				names, meaning = "`"+k.Name+"`, `$"+k.Env()+"`", strings.TrimSuffix(meaning, "; also `$"+k.Env()+"`")
			}
		}
		if slices.Contains(settingFlags, f.Name) {
			flag = ""
		}
		nodes.WriteString(testkit.Row(flag, names, byDefault, meaning))
	})
	generate(t, "settings.md", map[string]string{
		"nodes":      nodes.String(),
		"registrars": flagHeader + strings.Join(rowsOf(find(t, top, "registrar", "start")), ""),
		"pools":      settingsOf(t, reflect.TypeFor[pool.Config]()),
		"tools":      settingsOf(t, reflect.TypeFor[mcptool.Tool]()),
	})
}

// settingsOf returns a list of the settings in a struct, with the first paragraph of each comment. A link to a field
// becomes the key of that field.
func settingsOf(t *testing.T, top reflect.Type) string {
	t.Helper()
	var b strings.Builder
	var links []string
	var list func(typ reflect.Type, prefix string)
	list = func(typ reflect.Type, prefix string) {
		comments := commentsOf(t, typ)
		for field := range typ.Fields() {
			key := field.Tag.Get("yaml")
			if key == "" || key == "-" {
				continue
			}
			first, _, _ := strings.Cut(comments[field.Name], "\n\n")
			text, ok := strings.CutPrefix(strings.Join(strings.Fields(first), " "), field.Name+" ")
			if !ok {
				t.Errorf("%v.%s needs a comment that begins with its name", typ, field.Name)
			}
			if typ.PkgPath() == top.PkgPath() {
				links = append(links, "["+typ.Name()+"."+field.Name+"]", "`"+prefix+key+"`")
			}
			kind := kindOf(field.Type)
			fmt.Fprintf(&b, "%s- **`%s`**%s %s\n", strings.Repeat("    ", strings.Count(prefix, ".")), prefix+key, kind, text)
			if kind == "" {
				list(field.Type, prefix+key+".")
			}
		}
	}
	list(top, "")
	text := strings.NewReplacer(links...).Replace(b.String())
	if link := regexp.MustCompile(`\[\*?\w*\.?[A-Z]\w+\]`).FindString(text); link != "" {
		t.Errorf("%s is no setting of %v; move it to a later paragraph of its comment", link, top)
	}
	return text
}

// kindOf names the values of a type, in parentheses. It returns "" for a group of settings.
func kindOf(typ reflect.Type) string {
	if typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	kind := cmp.Or(
		map[string]string{"Duration": "duration", "LostAfter": "duration", "Bytes": "size", "Word": "text", "Args": "list"}[typ.Name()],
		map[reflect.Kind]string{reflect.Bool: "switch", reflect.Int: "number", reflect.String: "text", reflect.Slice: "list", reflect.Map: "map"}[typ.Kind()],
	)
	if kind == "" {
		return ""
	}
	return " (" + kind + ")"
}

// commentsOf returns the comment of each field of a struct below internal/.
func commentsOf(t *testing.T, typ reflect.Type) map[string]string {
	t.Helper()
	_, folder, _ := strings.Cut(typ.PkgPath(), "/internal/")
	paths, _ := filepath.Glob("../../" + folder + "/*.go") // The pattern is valid.
	comments := map[string]string{}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.Name == typ.Name() {
				for _, field := range spec.Type.(*ast.StructType).Fields.List {
					comments[field.Names[0].Name] = field.Doc.Text()
				}
			}
		}
	}
	return comments
}
