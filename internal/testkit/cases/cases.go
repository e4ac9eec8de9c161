// Package cases reads the cases that the tests in Go, Python and TypeScript share. See clients/testdata/README.md.
package cases

import (
	"maps"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// A Case has each field of its file as it holds for Go, and the field "name".
type Case map[string]string

var field = regexp.MustCompile(`^([a-z-]+)(?: \(((?:(?:go|python|typescript)(?:, )?)+)\))?: ?(.*)$`)

// Read returns the cases in a file. It ends the test if a field is unknown, or if languages differ without a reason.
func Read(t *testing.T, path string) (all []Case) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(text), "\n== ")
	if len(blocks) == 1 {
		t.Fatalf("%s has no cases", path)
	}
	defaults := Case{"name": path, "why": ""}
	defaults.set(t, blocks[0])
	for _, block := range blocks[1:] {
		name, fields, _ := strings.Cut(block, "\n")
		c := maps.Clone(defaults)
		c["name"] = name
		for _, key := range c.set(t, fields) {
			if _, ok := defaults[key]; !ok {
				t.Fatalf("%s: unknown field %q", name, key)
			}
		}
		all = append(all, c)
	}
	return all
}

// set applies the fields in text that hold for Go, and returns the keys of all fields. It ends the test unless exactly
// the cases whose languages differ say why.
func (c Case) set(t *testing.T, text string) (keys []string) {
	t.Helper()
	differs := false
	for line := range strings.SplitSeq(text, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		match := field.FindStringSubmatch(line)
		if match == nil {
			t.Fatalf("%s: %q is no field", c["name"], line)
		}
		key, languages := match[1], match[2]
		if languages == "" || strings.Contains(languages, "go") {
			c[key] = match[3]
		}
		differs = differs || languages != ""
		keys = append(keys, key)
	}
	if differs != (c["why"] != "") {
		t.Fatalf("%s: a case says why if, and only if, a language differs", c["name"])
	}
	return keys
}

// Shell runs a script in dir, and returns its output. It ends the test if the script fails.
func Shell(t *testing.T, dir, script string) []byte {
	t.Helper()
	if script == "" {
		return nil
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", "umask 022; "+script)
	cmd.Dir = dir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, &stderr)
	}
	return out
}
