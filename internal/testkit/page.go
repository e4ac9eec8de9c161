package testkit

import (
	"os"
	"strings"
	"testing"
)

// Generated checks that a page in docs/ has this text. With $REWRITE_DOCS set, it writes the page instead. The test
// must run three folders below the module's.
func Generated(t *testing.T, page, text string) {
	t.Helper()
	path := "../../../docs/" + page
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return
	}
	if os.Getenv("REWRITE_DOCS") == "" {
		t.Errorf("docs/%s is out of date: run make docs", page)
	} else if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Row returns a line of a table in Markdown.
func Row(cells ...string) string {
	var b strings.Builder
	for _, cell := range cells {
		b.WriteString("| " + strings.ReplaceAll(cell, "|", `\|`) + " ")
	}
	return b.String() + "|\n"
}

// WithoutSettings empties Tandem's environment variables for this test, so that flags have their own defaults.
func WithoutSettings(t *testing.T) {
	t.Helper()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "TANDEM_") {
			t.Setenv(name, "")
		}
	}
}
