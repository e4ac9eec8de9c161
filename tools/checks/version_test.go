package checks

import (
	"regexp"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/release"
)

// These files cannot read the version from package release, because other tools read them.
func TestVersion_isTheSameEverywhere(t *testing.T) {
	t.Parallel()
	for _, mention := range []struct{ file, pattern string }{
		{"helm/tandem/Chart.yaml", `(?m)^version: (\S+)`},
		{"helm/tandem/Chart.yaml", `(?m)^appVersion: "(.+)"`},
		{"helm/tandem/README.md", `\btandem:(\d[\w.-]*\w)`},
		{"docs/kubernetes.md", `\btandem:(\d[\w.-]*\w)`},
		{"Dockerfile", `(?m)^ARG VERSION=(\S+)`},
		{"deploy/compose.yaml", `image: tandem:(\S+)`},
		{"clients/python/pyproject.toml", `(?m)^version = "(.+)"`},
		{"clients/python/src/tandem/_route.py", `(?m)^VERSION = "(.+?)"`},
		{"clients/typescript/src/route.ts", `const version = "(.+)"`},
		{"package.json", `"version": "(.+)"`},
		{"package-lock.json", `"name": "tandem-actors",\s+"version": "(.+)"`},
	} {
		found := regexp.MustCompile(mention.pattern).FindAllStringSubmatch(text(t, mention.file), -1)
		if found == nil {
			t.Errorf("%s has nothing like %s", mention.file, mention.pattern)
		}
		for _, m := range found {
			if m[1] != release.Version {
				t.Errorf("%s has the version %s, want %s", mention.file, m[1], release.Version)
			}
		}
	}
}

// The source has the next version from the start, so that its processes differ from those of the last release.
func TestChangelog_beginsWithThisVersionOrUnreleased(t *testing.T) {
	t.Parallel()
	sections := regexp.MustCompile(`(?m)^## .+`).FindAllString(text(t, "CHANGELOG.md"), -1)
	own := "## " + release.Version
	if first := sections[0]; first != own && first != "## Unreleased" {
		t.Errorf("CHANGELOG.md begins with %q, want %q or Unreleased", first, own)
	}
	if slices.Contains(sections[1:], own) {
		t.Errorf("%s is released, and the source has changed since: set the next version", release.Version)
	}
}

// "go install MODULE@VERSION" refuses a module with these directives.
func TestModule_canBeInstalled(t *testing.T) {
	t.Parallel()
	if found := regexp.MustCompile(`(?m)^(replace|exclude)\b.*`).FindAllString(text(t, "go.mod"), -1); found != nil {
		t.Errorf("go.mod has %q", found)
	}
}
