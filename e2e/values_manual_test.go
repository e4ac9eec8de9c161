//go:build unix

package e2e_test

import (
	"os"
	"slices"
	"strings"
	"testing"
)

func TestValues_areInTheManualAsInTheTable(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/values.md")
	succeed(t, err)
	_, table, _ := strings.Cut(string(page), "| value | Go | Python | Python without an annotation | JavaScript |\n|---|---|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	wanted := map[string]string{}
	for _, row := range readValueRows(t) {
		wanted[row.name] = row.inManual()
	}
	for line := range strings.SplitSeq(table, "\n") {
		name, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " |")
		if want, ok := wanted[name]; !ok || line != want {
			t.Errorf("docs/values.md has the row\n%s\nbut %s gives\n%s", line, valuesFile, want)
		}
	}
}

// inManual returns the declared types of the value, and all that arrives where no type is declared.
func (r *valueRow) inManual() string {
	arrivals := func(holds func(trip) bool) string {
		var all []string
		for _, t := range r.trips() {
			if source, refusal := t.wanted(); holds(t) && refusal == nil && !slices.Contains(all, source) {
				all = append(all, source)
			}
		}
		return strings.Join(all, "` or `")
	}
	cells := []string{
		r.native["go"].Type, r.native["python"].Type,
		arrivals(trip.isUntyped), arrivals(func(t trip) bool { return languageOf(t.to()) == "typescript" }),
	}
	return "| " + r.name + " | `" + strings.Join(cells, "` | `") + "` |"
}
