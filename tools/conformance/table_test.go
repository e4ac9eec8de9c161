package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden file in testdata")

// recorded returns recorded output of go test -json, with every kind of outcome.
func recorded(t *testing.T) []byte {
	t.Helper()
	data, err := os.ReadFile("testdata/results.json")
	if err != nil {
		t.Fatal(err)
	}
	return data
}

const someScenarios = `B-01 | over all fabrics, in two packages
B-02 | fails over one fabric
B-03 | fails though another test passes
B-04 | nobody tests it
B-05 | not applicable | n/a: there is no such thing in Go
C-01 | skipped over one fabric
C-02 | skipped altogether
C-03 | in a subtest
D-01 | does not compile
D-02 | crashes
`

func TestReport_isGolden(t *testing.T) {
	scenarios, err := parseScenarios(someScenarios)
	if err != nil {
		t.Fatal(err)
	}
	results, err := readResults(bytes.NewReader(recorded(t)), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	if report(&got, scenarios, results) {
		t.Error("report() = true, want false")
	}
	const golden = "testdata/report.golden"
	if *rewrite {
		if err := os.WriteFile(golden, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got.String()); diff != "" {
		t.Errorf("run with -rewrite and read the diff (-want +got):\n%s", diff)
	}
}

// Neither the order of tests nor what go test prints between them matters.
func TestReadResults_orderDoesNotMatter(t *testing.T) {
	lines := slices.Collect(bytes.Lines(recorded(t)))
	var tests, others [][]byte
	for _, l := range lines {
		if bytes.Contains(l, []byte(`"Test":"TestContext_B01`)) {
			tests = append(tests, l)
		} else {
			others = append(others, l)
		}
	}
	want, err := readResults(bytes.NewReader(bytes.Join(lines, nil)), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	got, err := readResults(bytes.NewReader(bytes.Join(append(others, tests...), nil)), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(result{}, key{})); diff != "" || len(tests) == 0 {
		t.Errorf("%d lines moved (-want +got):\n%s", len(tests), diff)
	}
}

// line returns one line of go test -json, for a test or package.
func line(action, test string) string {
	return fmt.Sprintf(`{"Action":%q,"Package":"p","Test":%q}`+"\n", action, test)
}

// rowAfter returns the row of B-01 after events.
func rowAfter(t *testing.T, events string) *row {
	t.Helper()
	results, err := readResults(strings.NewReader(events), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	rows, _ := buildRows([]scenario{{id: "B-01", title: "x", na: "reason"}}, results)
	return rows[0]
}

func TestJudge_oneFailureOfManyRunsFails(t *testing.T) {
	const name = "TestX_B01"
	fail, pass := line("fail", name), line("pass", name)
	for _, tt := range []struct{ events, want string }{
		{fail + pass, "FAIL"},
		{pass + fail, "FAIL"},
		{pass, "pass"},
		{line("skip", name) + pass, "pass"},
		{line("skip", name), "missing"},
		{line("run", name) + pass + line("run", name), "FAIL"},
		{line("pass", "TestY"), "n/a"},
		{pass + line("fail", "TestZ_B01"), "FAIL"},
		{line("pass", name+"/nats") + fail, "FAIL"},
	} {
		if got := rowAfter(t, tt.events).status(); got != tt.want {
			t.Errorf("after\n%sthe status is %s, want %s", tt.events, got, tt.want)
		}
	}
}

func TestJudge_fabricsAreThoseOfSubtestsThatRan(t *testing.T) {
	for _, tt := range []struct{ events, want string }{
		{line("pass", "TestX_B01"), "---u"},
		{line("pass", "TestX_B01/memory") + line("pass", "TestX_B01"), "m---"},
		{line("pass", "TestX_B01/memory#01/row"), "m---"},
		{line("pass", "TestX/nats/row_B01"), "-n--"},
		{line("fail", "TestX_B01/process"), "--p-"},
		{line("skip", "TestX_B01/nats") + line("pass", "TestX_B01/memory"), "m---"},
		{strings.ReplaceAll(line("pass", "TestX_B01/nats"), `"p"`, `"m/e2e"`), "--p-"},
		{strings.ReplaceAll(line("pass", "TestX_B01"), `"p"`, `"m/e2e2"`), "---u"},
	} {
		if got := string(rowAfter(t, tt.events).marks); got != tt.want {
			t.Errorf("after\n%sit ran over %s, want %s", tt.events, got, tt.want)
		}
	}
}

func TestReason_isWhatWasLoggedLast(t *testing.T) {
	r := &result{}
	r.print("    x_test.go:1: first: a note\n")
	r.print("    x_test.go:2: no broker here\n")
	r.print("--- SKIP: TestX (0.00s)\n")
	if got := r.reason(); got != "no broker here" {
		t.Errorf("reason() = %q", got)
	}
}

func TestPrint_keepsTheEndOfLongOutput(t *testing.T) {
	r := &result{}
	one := strings.Repeat("x", 1023) + "\n"
	for range 2 * maxOutput / len(one) {
		r.print(one)
	}
	r.print("the end\n")
	kept := strings.Join(r.output, "")
	if len(kept) > maxOutput || len(kept) < maxOutput-len(one) || !strings.HasSuffix(kept, "the end\n") {
		t.Errorf("kept %d bytes that end with %q", len(kept), kept[len(kept)-10:])
	}
}

func TestWrap_fitsTheScreen(t *testing.T) {
	head := "B-01  pass     mn--  a title"
	names := slices.Repeat([]string{"TestContext_B01_happyPath"}, 9)
	reason := "(skipped TestX: " + strings.Repeat("because ", 40) + ")"
	got := wrap(head, append(names, reason))
	for text := range strings.SplitSeq(got, "\n") {
		if l := utf8.RuneCountInString(text); l > 120 || text != strings.TrimRight(text, " ") {
			t.Errorf("line of %d columns: %q", l, text)
		}
	}
	want := strings.Fields(strings.Join(append([]string{head}, append(names, reason)...), " "))
	if diff := cmp.Diff(want, strings.Fields(got)); diff != "" {
		t.Errorf("words (-want +got):\n%s", diff)
	}
	if long := strings.Repeat("x", 130); wrap(head, []string{long}) != head+"\n"+strings.Repeat(" ", 21)+long {
		t.Errorf("a word that is too long is not on a line of its own:\n%s", wrap(head, []string{long}))
	}
}

func TestWrap_column120IsTheLast(t *testing.T) {
	head, word := strings.Repeat("h", 20), strings.Repeat("x", 99)
	if got, want := wrap(head, []string{word}), head+" "+word; got != want {
		t.Errorf("120 columns are not one line:\n%s", got)
	}
	if got, want := wrap(head, []string{word + "x"}), head+"\n"+strings.Repeat(" ", 21)+word+"x"; got != want {
		t.Errorf("121 columns are not two lines:\n%s", got)
	}
}

func TestPrintFailures_parentsThatSayNothingAreNone(t *testing.T) {
	results, err := readResults(strings.NewReader(line("fail", "TestX")+line("fail", "TestX/nats")+line("fail", "TestY")), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	n := printFailures(&got, results)
	if want := "\nFAIL p TestX/nats\n\nFAIL p TestY\n"; n != 2 || got.String() != want {
		t.Errorf("printFailures = %d, %q, want 2, %q", n, &got, want)
	}
}
