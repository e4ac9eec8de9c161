package checks

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// actorGuides are the pages that teach Go actors.
var actorGuides = []string{"docs/go.md", "docs/go-chat.md", "docs/actors.md", "docs/go-find.md", "docs/nurseries.md", "docs/go-calls.md"}

// TestDocs_goGuidesShowWhatTheyName fails if the text of a Go guide names a function, method or type of the library
// that no block of Go in the guides uses. A reader would have to guess its signature.
func TestDocs_goGuidesShowWhatTheyName(t *testing.T) {
	t.Parallel()
	api := text(t, "cluster/api.txt") + text(t, "clustertest/api.txt") + text(t, "fault/api.txt")
	var blocks []string
	for _, page := range actorGuides {
		blocks = append(blocks, goBlock.FindAllString(text(t, page), -1)...)
	}
	code := strings.Join(blocks, "\n")
	for _, page := range actorGuides {
		for _, name := range notShown(text(t, page), code, api) {
			t.Errorf("%s names %s, but no block of Go in the guides shows it", page, name)
		}
	}
}

var (
	// namedInText matches `Name`, `receiver.Name` and `package.Name`, also with arguments. It leaves out fields, as in
	// `Config.Join`, and the types of errors, as in `*cluster.LinkLost`, which readers do not call or construct.
	namedInText = regexp.MustCompile("`([a-z]\\w*\\.)?([A-Z]\\w*)(?:[({\\[][^`]*)?`")
	lineComment = regexp.MustCompile(`//.*`)
)

// notShown returns the names in page that api declares and code does not use. A name with a receiver or a package must
// have the same one in code, so that cluster.Start does not count for nursery.Start.
func notShown(page, code, api string) (names []string) {
	code = lineComment.ReplaceAllString(code, "")
	for _, m := range namedInText.FindAllStringSubmatch(page, -1) {
		qualifier, name := m[1], m[2]
		isDeclared := regexp.MustCompile(`(?m)^(type|func|func \([^)]*\)) ` + name + `\b`).MatchString(api)
		isShown := regexp.MustCompile(strings.TrimSuffix(qualifier, ".") + `\.` + name + `\b`).MatchString(code)
		if isDeclared && !isShown && qualifier != "errors." {
			names = append(names, qualifier+name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestNotShown(t *testing.T) {
	t.Parallel()
	const (
		api  = "func Start()\nfunc (nu *Nursery) Start()\nfunc RunChild()\ntype Buffer struct\ntype LinkLost struct"
		page = "`Start`, `nursery.Start`, `RunChild(cfg)`, `cluster.Buffer`, `Config.Buffer`, `*LinkLost` and `PATH`"
		code = "cluster.Start(ctx, cfg) // Call cluster.RunChild first."
	)
	if got, want := notShown(page, code, api), []string{"RunChild", "cluster.Buffer", "nursery.Start"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
