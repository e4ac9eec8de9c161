package main

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestScenarios_areComplete(t *testing.T) {
	all, err := parseScenarios(scenarioText)
	if err != nil {
		t.Fatal(err)
	}
	var got, want []string
	for _, s := range all {
		got = append(got, s.id)
	}
	for g, first := range map[string]int{"A": 1, "B": 1, "C": 1, "D": 1, "E": 1, "F": 1, "G": 1, "H": 0, "I": 1, "J": 1, "K": 1} {
		last := map[string]int{"A": 48, "B": 30, "C": 37, "D": 17, "E": 30, "F": 19, "G": 35, "H": 24, "I": 17, "J": 30, "K": 12}[g]
		for i := first; i <= last; i++ {
			want = append(want, fmt.Sprintf("%s-%02d", g, i))
		}
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("scenarios.txt (-want +got):\n%s", diff)
	}
	if !strings.Contains(scenarioText, "| n/a: ") {
		t.Error("no scenario is n/a: the form of the reasons is not tested")
	}
}

// The whole report takes many minutes. This finds a test with a wrong ID at once.
func TestScenarios_haveEachIDThatATestNames(t *testing.T) {
	all, err := parseScenarios(scenarioText)
	if err != nil {
		t.Fatal(err)
	}
	var results []*result
	tree, declaration := os.DirFS("../.."), regexp.MustCompile(`(?m)^func (Test\w+)`)
	err = fs.WalkDir(tree, ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") || strings.Contains(path, "testdata/") {
			return err
		}
		source, err := fs.ReadFile(tree, path)
		for _, m := range declaration.FindAllSubmatch(source, -1) {
			results = append(results, &result{key: key{path, string(m[1])}})
		}
		return err
	})
	if _, unknown := buildRows(all, results); err != nil || len(results) == 0 || len(unknown) > 0 {
		t.Errorf("%d tests, error %v:\n%s", len(results), err, strings.Join(unknown, "\n"))
	}
}

func TestParseScenarios_refusesWhatItDoesNotUnderstand(t *testing.T) {
	for name, text := range map[string]string{
		"no title":       "B-01",
		"empty title":    "B-01 | ",
		"long title":     "B-01 | " + strings.Repeat("x", 61),
		"bad ID":         "B01 | title",
		"small letter":   "b-01 | title",
		"bad reason":     "B-01 | title | because",
		"empty reason":   "B-01 | title | n/a: ",
		"too many":       "B-01 | title | n/a: reason | more",
		"twice the same": "B-01 | title\nB-01 | other",
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := parseScenarios(text); err == nil {
				t.Errorf("parseScenarios(%q) = %v, want an error", text, got)
			}
		})
	}
	if _, err := parseScenarios("# comment\n\nB-01 | title\nB-2 | bad\n"); err == nil || !strings.Contains(err.Error(), "line 4") {
		t.Errorf("the error is %v, want one that names line 4", err)
	}
}

func TestIDsIn(t *testing.T) {
	for _, tt := range []struct{ test, label, ids string }{
		{"TestContext_D06_relay/memory", "TestContext_D06_relay", "D-06"},
		{"TestContext_relay_D06", "TestContext_relay_D06", "D-06"},
		{"TestX_B02_B03_results", "TestX_B02_B03_results", "B-02 B-03"},
		{"TestX_B02/row_B03/nats", "TestX_B02/row_B03", "B-02 B-03"},
		{"TestX/row_B03#01", "TestX/row_B03", "B-03"},
		{"TestX_Z99", "TestX_Z99", "Z-99"},
		{"TestX_R12_S14", "", ""},
		{"TestX", "", ""},
		{"", "", ""},
		{"B01_x", "", ""},
		{"TestX/B01", "", ""},
		{"TestXB01_x", "", ""},
		{"TestX_B1_b01_B012_xB01_B01x", "", ""},
	} {
		ids, label := idsIn(tt.test)
		if got := strings.Join(ids, " "); got != tt.ids || label != tt.label {
			t.Errorf("idsIn(%q) = %q, %q, want %q, %q", tt.test, got, label, tt.ids, tt.label)
		}
	}
}
