package checks

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	quotedPath = regexp.MustCompile("`([\\w./-]+)`")
	sourceFile = regexp.MustCompile(`\w+\.(?:go|txt|yaml|py|c?js|ts|json|tpl|md)\b`)
	pathWord   = regexp.MustCompile(`[\w./-]*[\w/]`)
	itemStart  = regexp.MustCompile(`\n\n|\n\||\n- `)
	treeLine   = regexp.MustCompile(`(?m)^( {0,8})((?:[\w/]+/ )*[\w/]+/)((?: .*)?(?:\n {9}.*)*)$`)
)

// missingPaths returns the files and directories that a page names, and that do not exist. A path starts at the root,
// or at a directory that its paragraph, list or table row has named before. So a doc.go elsewhere does not count.
func missingPaths(page string, exists func(name string) bool) (missing []string) {
	for _, item := range itemStart.Split(page, -1) {
		dirs := []string{"."}
		for _, m := range quotedPath.FindAllStringSubmatch(item, -1) {
			name := m[1]
			if !isPath(name) {
				continue
			}
			i := slices.IndexFunc(dirs, func(dir string) bool { return exists(path.Join(dir, name)) })
			if i < 0 || name == "doc.go" && len(dirs) == 1 { // The doc.go of the root is never meant.
				missing = append(missing, name)
				continue
			}
			dir := path.Join(dirs[i], name)
			if sourceFile.MatchString(name) {
				dir = path.Dir(dir)
			}
			dirs = slices.Insert(dirs, 0, dir)
			if name == "doc.go" && i > 0 { // Many directories have one, so only the last one counts.
				missing = append(missing, name)
			}
		}
	}
	return append(missing, missingInTree(page, exists)...)
}

func isPath(word string) bool {
	return strings.Contains(word, "/") || sourceFile.MatchString(word) && word != "Node.js"
}

// missingInTree is missingPaths for the lines that begin with directories. Each level is indented by two spaces.
// The paths in such a line start at its first directory. A deeply indented line continues it.
func missingInTree(page string, exists func(name string) bool) (missing []string) {
	var parents []string
	for _, m := range treeLine.FindAllStringSubmatch(page, -1) {
		parents = parents[:min(len(m[1])/2, len(parents))]
		dirs := strings.Fields(m[2])
		names := slices.Clone(dirs)
		for _, word := range pathWord.FindAllString(m[3], -1) {
			if isPath(word) {
				names = append(names, dirs[0]+word)
			}
		}
		for _, name := range names {
			if name = path.Join(path.Join(parents...), name); !exists(name) {
				missing = append(missing, name)
			}
		}
		parents = append(parents, dirs[0])
	}
	return missing
}

func TestMissingPaths(t *testing.T) {
	exists := func(name string) bool {
		return slices.Contains([]string{"doc.go", "a", "a/doc.go", "a/x.go", "a/b", "a/b/y.go"}, name)
	}
	for page, want := range map[string]string{
		"`a/x.go`, `doc.go` and `b/y.go`":       "",
		"`a/b/doc.go` and `a/c`":                "a/b/doc.go a/c",
		"`a/x.go`, `a/b/y.go` and `doc.go`":     "doc.go",
		"its `doc.go`":                          "doc.go",
		"| `a/x.go` |\n| `x.go` |":              "x.go",
		"a/  see doc.go\n  b/  see doc.go\nc/ ": "a/b/doc.go c",
		"a/b/  y.go; z.ts, c/ for Node.js":      "a/b/z.ts a/b/c",
		"a/\n          b/y.go (_z.py)":          "a/_z.py",
	} {
		if got := strings.Join(missingPaths(page, exists), " "); got != want {
			t.Errorf("%q: got %q, want %q", page, got, want)
		}
	}
}
