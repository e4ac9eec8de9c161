package checks

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	link    = regexp.MustCompile(`\]\(([^)#"\s]*)(?:#([^)\s]*))?\)`)
	goBlock = regexp.MustCompile("(?s)```go\n.*?```") // In Go, f[T](x) is no link.
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// TestDocs_pathsExist follows the links of each page, and looks for the files that ARCHITECTURE.md names.
func TestDocs_pathsExist(t *testing.T) {
	var pages, files []string
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		files = append(files, "/"+name)
		if path.Ext(name) == ".md" {
			pages = append(pages, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		for _, m := range link.FindAllStringSubmatch(goBlock.ReplaceAllString(text(t, page), ""), -1) {
			to := path.Join(path.Dir(page), m[1])
			switch {
			case strings.Contains(m[1], "://"):
				continue
			case m[1] == "":
				to = page
			}
			if !slices.Contains(files, "/"+to) {
				t.Errorf("%s: the link to %s leads nowhere", page, m[1])
			} else if m[2] != "" && !slices.Contains(anchors(text(t, to)), m[2]) {
				t.Errorf("%s: %s has no heading #%s", page, to, m[2])
			}
		}
	}
	exists := func(name string) bool { return slices.Contains(files, "/"+name) }
	for _, name := range missingPaths(text(t, "ARCHITECTURE.md"), exists) {
		t.Errorf("ARCHITECTURE.md names %s, which is not there: write its path from the root", name)
	}
}

// punctuation matches the characters of a heading that its anchor lacks.
var punctuation = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

// anchors returns what links call the headings of a page.
func anchors(page string) (all []string) {
	for _, m := range heading.FindAllStringSubmatch(page, -1) {
		name := punctuation.ReplaceAllString(strings.ToLower(m[1]), "")
		all = append(all, strings.ReplaceAll(name, " ", "-"))
	}
	return all
}

func text(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
