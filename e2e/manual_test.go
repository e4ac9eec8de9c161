//go:build unix

package e2e_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var codeOfPage = regexp.MustCompile("(?s)```\\w*\n(.*?)```|`([^`]+)`")

// exampleIn returns the first block or span of code that has text, in a page of the manual.
func exampleIn(t *testing.T, page, text string) string {
	t.Helper()
	all, err := os.ReadFile(filepath.Join("../docs", page))
	succeed(t, err)
	for _, m := range codeOfPage.FindAllStringSubmatch(string(all), -1) {
		if code := m[1] + m[2]; strings.Contains(code, text) {
			return code
		}
	}
	t.Fatalf("docs/%s has no code with %q", page, text)
	return ""
}

// fillIn replaces in an example what a reader would replace. Each pair is a text that it must have, and the new text.
func fillIn(t *testing.T, example string, pairs ...string) string {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(example, pairs[i]) {
			t.Fatalf("this example lacks %q:\n%s", pairs[i], example)
		}
	}
	return strings.NewReplacer(pairs...).Replace(example)
}
