package reference

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// moduleRoot is the folder of go.mod.
var moduleRoot, errModuleRoot = filepath.Abs("../..")

// notProduct matches the paths that have no code of the product.
var notProduct = regexp.MustCompile(`^(clients|clustertest|e2e|examples|internal/testkit|tools)$|(^|/)(\.[^/]+|node_modules|testdata)$`)

// A sourceTree is the parsed code of the product, without its tests.
type sourceTree struct {
	positions *token.FileSet
	files     []*sourceFile
	constants map[string]sourceConstant // By folder and name, like "identity.MaxName".
}

type sourceFile struct {
	*ast.File
	tree *sourceTree
	dir  string
}

var parseProduct = sync.OnceValues(func() (*sourceTree, error) {
	if errModuleRoot != nil {
		return nil, errModuleRoot
	}
	tree := &sourceTree{positions: token.NewFileSet(), constants: make(map[string]sourceConstant)}
	root := os.DirFS(moduleRoot)
	return tree, fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && notProduct.MatchString(name):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return err
		}
		parsed, err := parser.ParseFile(tree.positions, name, text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		f := &sourceFile{File: parsed, tree: tree, dir: path.Dir(name)}
		tree.files = append(tree.files, f)
		f.indexConstants()
		return nil
	})
})

func productSource(t *testing.T) *sourceTree {
	t.Helper()
	tree, err := parseProduct()
	if err != nil {
		t.Fatal(err)
	}
	return tree
}

func (f *sourceFile) position(p token.Pos) token.Position { return f.tree.positions.Position(p) }

// A markedComment is a paragraph of a comment that begins with "Mark:" or "Mark (argument):".
type markedComment struct {
	argument, text string
	at             token.Position
}

var commentMark = regexp.MustCompile(`^// (Limit|Log|Metric)(?: \((.+?)\))?: (.*)`)

// marked returns the comments that have this mark, by the number of the line below them.
func (f *sourceFile) marked(mark string) map[int][]*markedComment {
	found := make(map[int][]*markedComment)
	for _, group := range f.Comments {
		var open *markedComment
		for _, line := range group.List {
			m := commentMark.FindStringSubmatch(line.Text)
			switch {
			case m != nil && m[1] == mark:
				open = &markedComment{argument: m[2], text: m[3], at: f.position(line.Pos())}
				below := f.position(group.End()).Line + 1
				found[below] = append(found[below], open)
			case m != nil || !strings.HasPrefix(line.Text, "// "):
				open = nil
			case open != nil:
				open.text += line.Text[2:]
			}
		}
	}
	return found
}

// takeComment removes the comment above node from comments, and returns it. It is empty if there is none.
func (f *sourceFile) takeComment(comments map[int][]*markedComment, node ast.Node) markedComment {
	line := f.position(node.Pos()).Line
	above := comments[line]
	if len(above) == 0 {
		return markedComment{}
	}
	comments[line] = above[1:]
	return *above[0]
}

// wantNoComments reports the comments that no code has taken.
func wantNoComments(t *testing.T, comments map[int][]*markedComment, what string) {
	t.Helper()
	for _, left := range comments {
		for _, c := range left {
			t.Errorf("%v: there is no %s below this comment", c.at, what)
		}
	}
}

// calleeName returns the name of the function or method that is called.
func calleeName(call *ast.CallExpr) string {
	switch fun := call.Fun.(type) {
	case *ast.Ident:
		return fun.Name
	case *ast.SelectorExpr:
		return fun.Sel.Name
	}
	return ""
}

// pageTables has the rows of a page's tables, by the names that its template has for them.
type pageTables map[string][]string

func (p pageTables) add(table string, cells ...string) {
	for i := range cells {
		cells[i] = strings.ReplaceAll(cells[i], "|", `\|`)
	}
	p[table] = append(p[table], "| "+strings.Join(cells, " | ")+" |")
}

// wantPage fills the template of a page with the sorted rows, and compares or writes the page.
func (p pageTables) wantPage(t *testing.T, name string) {
	t.Helper()
	template, err := os.ReadFile(filepath.Join(moduleRoot, "tools/reference", name+".tmpl"))
	if err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`(?m)^\{\{\w+\}\}$`).ReplaceAllStringFunc(string(template), func(mark string) string {
		table := strings.Trim(mark, "{}")
		rows := p[table]
		if len(rows) == 0 {
			t.Errorf("%s.tmpl: the code has no rows for %s", name, mark)
		}
		delete(p, table)
		slices.SortFunc(rows, func(a, b string) int {
			return strings.Compare(rowOrder.Replace(strings.ToLower(a)), rowOrder.Replace(strings.ToLower(b)))
		})
		return strings.Join(rows, "\n")
	})
	for table, rows := range p {
		t.Errorf("%s.tmpl has no table {{%s}} for %s", name, table, rows[0])
	}
	if t.Failed() {
		return
	}
	page := filepath.Join(moduleRoot, "docs", name+".md")
	if os.Getenv("REWRITE_DOCS") == "1" {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(page); err != nil {
		t.Error(err)
	} else if string(got) != want {
		t.Errorf("docs/%s.md does not agree with the code: run make docs", name)
	}
}

// rowOrder makes a name sort before the longer names that begin with it.
var rowOrder = strings.NewReplacer("`", "", "|", " ")
