package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

// maxWidth is the number of characters in a line of a brief report.
const maxWidth = 400

// telling matches the lines that explain a failure, the most useful kind first.
var telling = []*regexp.Regexp{
	// Go's runtime, with the tests that a timeout found running, the race detector, and the compiler.
	regexp.MustCompile(`^(panic: |fatal error: |SIG[A-Z]+: |WARNING: DATA RACE|did not end$|Test\S+ \(\w+\)$|\S+\.go:\d+:\d+: )`),
	// The test runners that our tests start: pytest, node --test and testscript.
	regexp.MustCompile(`^(_+ test.+ _+$|E  |>  |(FAILED|ERROR) \S+\.py|✖ |\w*Error( \[\w+\])?: |FAIL: )`),
	// The messages of a test, without what it quotes from the logs of servers.
	regexp.MustCompile(`^\S+\.go:\d+: `),
}

var (
	quotedLog = regexp.MustCompile(`\{"time":|time=\S+ level=| printed:$`)
	// processEnd matches what go test and Go's runtime say when a process has ended before its tests.
	processEnd = regexp.MustCompile(`^(signal: |exit status |fatal error: |SIG[A-Z]+: )`)
	// traceStart matches the line before the stack of a panic, or of one side of a race.
	traceStart = regexp.MustCompile(`^(panic: |(Previous )?(?i:read|write) at 0x)`)
	traceFrame = regexp.MustCompile(`^\S+\.go:\d+ \+0x`)
	goFrame    = regexp.MustCompile(`(^|/src/)(runtime|testing|sync|internal/(runtime|sync|synctest))/`)
)

// printBrief prints the name and the most telling lines of each test that has failed, in at most limit lines.
// It returns whether everything passed.
func printBrief(w io.Writer, results []*result, limit int) bool {
	failed := withRaces(causes(results), results)
	for i, r := range failed {
		left := len(failed) - i
		if limit == 1 && left > 1 {
			fmt.Fprintf(w, "and %d more\n", left)
			break
		}
		lines := r.tellingLines(max(limit/left-1, 0))
		fmt.Fprintln(w, "FAIL", strings.TrimSpace(r.pkg+" "+r.test))
		for _, line := range lines {
			fmt.Fprintf(w, "    %.*s\n", maxWidth, line)
		}
		limit -= 1 + len(lines)
	}
	return len(failed) == 0
}

// causes returns the failures, without the packages and tests that failed only because one of their tests did.
// Those that merely did not end count only if their package has no other failure, such as a panic.
func causes(results []*result) []*result {
	var failed, unfinished []*result
	for _, r := range results {
		if !r.failed {
			continue
		}
		if slices.ContainsFunc(results, r.includesFailed) && !slices.ContainsFunc(r.output, telling[0].MatchString) {
			continue
		}
		if r.running && !slices.ContainsFunc(r.output, traceStart.MatchString) {
			unfinished = append(unfinished, r)
		} else {
			failed = append(failed, r)
		}
	}
	unfinished = slices.DeleteFunc(unfinished, func(r *result) bool {
		return slices.ContainsFunc(failed, func(f *result) bool { return f.pkg == r.pkg })
	})
	for _, r := range results {
		// What has ended a test's process counts as output of the package, or of the test that has printed last.
		isBeside := func(u *result) bool { return u != r && u.pkg == r.pkg }
		if !r.running && slices.ContainsFunc(r.output, processEnd.MatchString) && slices.ContainsFunc(unfinished, isBeside) {
			failed = append(failed, r)
		}
	}
	return append(failed, unfinished...)
}

// withRaces replaces the failures that only mention a race with the report of that race. The detector fails all tests
// that are running, and its report counts as output of the test that has printed last, which may have passed.
func withRaces(failed, results []*result) []*result {
	for _, r := range results {
		if !r.mentions("WARNING: DATA RACE") {
			continue
		}
		failed = slices.DeleteFunc(failed, func(f *result) bool {
			isBystander := f.pkg == r.pkg && len(f.output) == 1 && f.mentions("race detected during execution")
			return f == r || isBystander
		})
		failed = slices.Insert(failed, 0, r)
	}
	return failed
}

func (r *result) mentions(text string) bool {
	return slices.ContainsFunc(r.output, func(line string) bool { return strings.Contains(line, text) })
}

// includesFailed reports whether other is a failed test of the package r, or a failed subtest of the test r.
func (r *result) includesFailed(other *result) bool {
	if !other.failed || other == r || other.pkg != r.pkg {
		return false
	}
	return r.test == "" || strings.HasPrefix(other.test, r.test+"/")
}

// tellingLines returns at most n lines of the output, in their order.
func (r *result) tellingLines(n int) []string {
	lines := make([]string, len(r.output))
	for i, line := range r.output {
		lines[i] = strings.TrimSpace(line)
	}
	var chosen []int
	choose := func(i int) {
		if len(chosen) >= n || i >= len(lines) {
			return
		}
		if !slices.Contains(chosen, i) && !quotedLog.MatchString(lines[i]) {
			chosen = append(chosen, i)
		}
	}
	for rank, pattern := range telling {
		for i, line := range lines {
			if pattern.MatchString(line) {
				choose(i)
			}
			if rank == 0 && traceStart.MatchString(line) {
				choose(firstOwnFrame(lines, i))
			}
		}
	}
	// What room is left goes to the lines that continue the chosen ones, and then to the last ones.
	for _, i := range slices.Clone(chosen) {
		choose(i + 1)
	}
	for i := range slices.Backward(lines) {
		choose(i)
	}
	slices.Sort(chosen)
	picked := make([]string, len(chosen))
	for i, at := range chosen {
		picked[i] = lines[at]
	}
	return picked
}

// firstOwnFrame returns the index of the first stack frame after lines[start] that is not of Go itself, or else start.
func firstOwnFrame(lines []string, start int) int {
	for i := start; i < len(lines); i++ {
		if traceFrame.MatchString(lines[i]) && !goFrame.MatchString(lines[i]) {
			return i
		}
	}
	return start
}
