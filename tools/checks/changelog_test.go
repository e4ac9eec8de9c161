package checks

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// lastRelease returns the commit of the last release, and skips the test without it.
func lastRelease(t *testing.T) string {
	t.Helper()
	last := regexp.MustCompile(`[0-9a-f]{40}`).FindString(text(t, ".ci/release"))
	if err := exec.CommandContext(t.Context(), "git", "cat-file", "-e", last).Run(); err != nil {
		t.Skipf("it needs git, and a clone with the release %s: %v", last, err)
	}
	return last
}

// newestChanges returns the first section of the changelog.
func newestChanges(t *testing.T) string {
	t.Helper()
	return strings.Split(text(t, "CHANGELOG.md"), "\n## ")[1]
}

func TestChangelog_hasEachNameThatIsGoneSinceTheLastRelease(t *testing.T) {
	t.Parallel()
	last := lastRelease(t)
	const (
		flag     = `(--[a-z][a-z-]+)`
		variable = `\b(TANDEM_[A-Z_]+)`
		row      = "(?m)^\\| `([^`]+)`"
		heading  = `(?m)^#{3,} (.+)`
		member   = "(?m)^- `(\\w+)"
		key      = `"([^"]+)": [{[]`
		param    = `"name": "([^"]+)"`
	)
	changes := newestChanges(t)
	for file, patterns := range map[string][]string{
		"docs/commands.md":       {heading, flag, variable},
		"docs/settings.md":       {flag, variable, "\\*\\*`([^`]+)`", "\\| `([a-z_.]+)`"},
		"docs/errors.md":         {row},
		"docs/logs.md":           {row},
		"docs/metrics.md":        {row},
		"docs/python-api.md":     {heading, member, `(?m)^ +(\w+): `},
		"docs/typescript-api.md": {heading, member},
		"helm/tandem/README.md":  {`(?m)^\| ([\w.]+) \| `},

		"internal/gateway/testdata/openapi.json":           {key, param},
		"internal/registrar/httpapi/testdata/openapi.json": {key, param},
	} {
		released, err := exec.CommandContext(t.Context(), "git", "show", last+":"+file).Output()
		if err != nil {
			t.Fatalf("read %s of the last release: %v", file, err)
		}
		before, now := namesIn(t, string(released), patterns), namesIn(t, text(t, file), patterns)
		gone := 0
		for name := range before {
			if now[name] {
				continue
			}
			gone++
			if !strings.Contains(changes, "`"+name+"`") {
				t.Errorf("%s no longer has `%s`: say in CHANGELOG.md what to do about that", file, name)
			}
		}
		t.Logf("%s: %d of %d names are gone, and %d are new", file, gone, len(before), len(now)-len(before)+gone)
	}
}

// namesIn returns what the first group of each pattern matches in page.
func namesIn(t *testing.T, page string, patterns []string) map[string]bool {
	t.Helper()
	names := make(map[string]bool)
	for _, pattern := range patterns {
		found := regexp.MustCompile(pattern).FindAllStringSubmatch(page, -1)
		if found == nil {
			t.Errorf("nothing matches %s in %.40q", pattern, page)
		}
		for _, m := range found {
			names[m[1]] = true
		}
	}
	return names
}
