package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	maxLine   = 1 << 20  // bytes in a line of input; a longer line is an error
	maxOutput = 64 << 10 // bytes of output kept per test; older output is dropped
)

// An event is one line of go test -json; see go doc test2json.
type event struct {
	Action, Output string
	Package, Test  string // Test is empty in events about the package
	ImportPath     string // replaces Package in events about a build
}

// A key identifies a test or, if test is empty, a package or build.
type key struct{ pkg, test string }

// A result is what happened to a test, a package or a build. One that ran
// several times may have passed, failed and been skipped.
type result struct {
	key
	running, passed, failed, skipped bool

	parent bool     // has subtests
	output []string // in lines
	size   int      // bytes in output
}

// readResults reads the output of go test -json to its end, and copies the summary of each package to progress.
// A test that started and never ended counts as failed. Results are sorted by package and test, each package before
// its tests.
func readResults(r io.Reader, progress io.Writer) ([]*result, error) {
	all := map[key]*result{}
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxLine)
	n := 0
	for ; lines.Scan(); n++ {
		var ev event
		if err := json.Unmarshal(lines.Bytes(), &ev); err != nil || ev.Action == "" {
			return nil, fmt.Errorf("line %d is not of go test -json: %.60q", n+1, lines.Text())
		}
		k := key{cmp.Or(ev.ImportPath, ev.Package), ev.Test}
		if all[k] == nil {
			all[k] = &result{key: k}
		}
		all[k].apply(ev)
		if k.test == "" && (strings.HasPrefix(ev.Output, "ok  \t") || strings.HasPrefix(ev.Output, "FAIL\t")) {
			fmt.Fprint(progress, ev.Output)
		}
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("line %d: %w", n+1, err)
	}
	if n == 0 {
		return nil, errors.New("there are no test results")
	}
	return finish(all), nil
}

// finish resolves tests that never ended, marks tests that have subtests, and returns the sorted results.
func finish(all map[key]*result) []*result {
	for _, r := range all {
		if r.running && strings.HasPrefix(r.test, "Benchmark") && all[key{pkg: r.pkg}].passed {
			r.running, r.passed = false, true // go test reports no end for a benchmark that passes.
		}
		if r.running {
			r.failed = true
			r.print("did not end\n")
		}
		for i, c := range r.test {
			if p := all[key{r.pkg, r.test[:i]}]; c == '/' && p != nil {
				p.parent = true
			}
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *result) int {
		return cmp.Or(cmp.Compare(a.pkg, b.pkg), cmp.Compare(a.test, b.test))
	})
}

// apply adds ev. Actions that say nothing about the outcome are ignored.
func (r *result) apply(ev event) {
	switch ev.Action {
	case "start", "run":
		r.running = true
	case "output", "build-output":
		r.print(ev.Output)
	case "pass":
		r.running, r.passed = false, true
	case "fail", "build-fail":
		r.running, r.failed = false, true
	case "skip":
		r.running, r.skipped = false, true
	}
}

// print appends line to the output, unless it is a status line of go test.
func (r *result) print(line string) {
	t := strings.TrimSpace(line)
	isStatus := t == "FAIL" || strings.HasPrefix(t, "=== ") || strings.HasPrefix(t, "--- ")
	if t == "" || isStatus {
		return
	}
	r.output = append(r.output, line)
	for r.size += len(line); r.size > maxOutput; r.output = r.output[1:] {
		r.size -= len(r.output[0])
	}
}

var logLine = regexp.MustCompile(`^\s*\S+\.go:\d+: (.*)`)

// reason returns the test's last log message. For a skipped test, that is the reason.
func (r *result) reason() string {
	for _, line := range slices.Backward(r.output) {
		if m := logLine.FindStringSubmatch(line); m != nil {
			return m[1]
		}
	}
	return "no reason given"
}
