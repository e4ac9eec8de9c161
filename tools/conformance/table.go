package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// A row is a scenario with the tests that carry its ID.
type row struct {
	scenario
	ran, failed bool
	marks       []byte   // the letters of over, with '-' for a fabric on which nothing ran
	tests       []string // labels of the tests, and the reason of each skip
}

// over has a letter for each fabric: memory, nats, process, and unit for tests
// that name none.
const over = "mnpu"

// fabricOf returns the index in over of the fabric that r ran on. The name of a subtest gives the fabric. Tests in
// e2e always run on processes.
func fabricOf(r *result) int {
	if slices.Contains(strings.Split(r.pkg, "/"), "e2e") {
		return 2
	}
	for elem := range strings.SplitSeq(r.test, "/") {
		elem, _, _ = strings.Cut(elem, "#")
		if i := slices.Index([]string{"memory", "nats", "process"}, elem); i >= 0 {
			return i
		}
	}
	return 3
}

// buildRows returns a row for each scenario, and a message for each ID in a test name that matches no scenario.
func buildRows(scenarios []scenario, results []*result) (rows []*row, unknown []string) {
	byID := map[string]*row{}
	for _, s := range scenarios {
		r := &row{scenario: s, marks: []byte("----")}
		rows, byID[s.id] = append(rows, r), r
	}
	for _, res := range results {
		ids, label := idsIn(res.test)
		for _, id := range ids {
			line := fmt.Sprintf("unknown ID %s: %s %s", id, res.pkg, label)
			if r := byID[id]; r != nil {
				r.add(res, label)
			} else if !slices.Contains(unknown, line) {
				unknown = append(unknown, line)
			}
		}
	}
	return rows, unknown
}

// add records res under label. For a test with subtests only a failure counts, because the subtests report what
// passed or was skipped.
func (r *row) add(res *result, label string) {
	if !slices.Contains(r.tests, label) {
		r.tests = append(r.tests, label)
	}
	r.failed = r.failed || res.failed
	if res.parent {
		return
	}
	switch {
	case res.passed || res.failed:
		i := fabricOf(res)
		r.ran, r.marks[i] = true, over[i]
	case res.skipped:
		r.tests = append(r.tests, fmt.Sprintf("(skipped %s: %s)", res.test, res.reason()))
	}
}

// status returns pass, FAIL, n/a or missing. A scenario is n/a only if it has no test, and missing if all its tests
// were skipped.
func (r *row) status() string {
	switch {
	case r.failed:
		return "FAIL"
	case r.ran:
		return "pass"
	case r.na != "" && len(r.tests) == 0:
		return "n/a"
	default:
		return "missing"
	}
}

// printTable prints a line for each row. Long lists of tests continue on further lines.
func printTable(w io.Writer, rows []*row) {
	titles := 0
	for _, r := range rows {
		titles = max(titles, utf8.RuneCountInString(r.title))
	}
	const form = "%-4s  %-7s  %-4s  %-*s "
	fmt.Fprintln(w, "over: m memory, n nats, p process, u unit (the test names no fabric)")
	fmt.Fprintf(w, form+" tests\n", "ID", "result", "over", titles, "title")
	for _, r := range rows {
		rest := r.tests
		if r.status() == "n/a" {
			rest = []string{"(" + r.na + ")"}
		}
		fmt.Fprintln(w, wrap(fmt.Sprintf(form, r.id, r.status(), r.marks, titles, r.title), rest))
	}
}

// wrap appends items to head. An item that would pass column 120 starts a new line, and is split at spaces if it
// still does not fit.
func wrap(head string, items []string) string {
	var b strings.Builder
	line := head
	add := func(s string) (ok bool) {
		if ok = utf8.RuneCountInString(line)+1+utf8.RuneCountInString(s) <= 120; ok {
			line += " " + s
		}
		return ok
	}
	next := func() {
		b.WriteString(strings.TrimRight(line, " ") + "\n")
		line = strings.Repeat(" ", 20)
	}
	for _, item := range items {
		if add(item) {
			continue
		}
		next()
		for word := range strings.FieldsSeq(item) {
			if add(word) {
				continue
			}
			if strings.TrimSpace(line) != "" {
				next()
			}
			line += " " + word
		}
	}
	return b.String() + strings.TrimRight(line, " ")
}

// printFailures prints the output of each failed test, package and build, and returns their number. It omits tests
// that failed only because a subtest did.
func printFailures(w io.Writer, results []*result) (n int) {
	for _, r := range results {
		if !r.failed || r.parent && len(r.output) == 0 {
			continue
		}
		n++
		fmt.Fprintf(w, "\nFAIL %s\n", strings.TrimSpace(r.pkg+" "+r.test))
		for _, line := range r.output {
			fmt.Fprintf(w, "    %s\n", strings.TrimRight(line, "\n"))
		}
	}
	return n
}
