package main

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
)

// failing returns the events of a test that prints text and fails.
func failing(test, text string) string {
	var b strings.Builder
	for output := range strings.Lines(text) {
		fmt.Fprintf(&b, `{"Action":"output","Package":"p","Test":%q,"Output":%q}`+"\n", test, output)
	}
	return b.String() + line("fail", test)
}

func TestBrief_namesFailuresWithTheirTellingLines(t *testing.T) {
	t.Parallel()
	noise := strings.Repeat("    noise\n", 30)
	for _, tt := range []struct {
		name, events string
		limit        int
		want         string
	}{
		{"all pass", line("pass", "TestX") + line("pass", ""), 5, ""},
		{
			"only the innermost test",
			failing("TestX/a", "    log_test.go:1: time=1 level=INFO\n    x_test.go:7: got 1\n"+noise) + line("fail", "TestX") + line("fail", ""),
			2, "FAIL p TestX/a\n    x_test.go:7: got 1\n",
		},
		{
			"pytest",
			failing("TestX", "    x_test.go:7: exit status 1\n"+noise+"    ___ test_y ___\n"+noise+"    E   assert 1 == 2\n"+noise),
			3, "FAIL p TestX\n    ___ test_y ___\n    E   assert 1 == 2\n",
		},
		{
			"a race",
			failing("TestX", "WARNING: DATA RACE\nWrite at 0x1 by goroutine 2:\n  /go/src/runtime/map.go:1 +0x1\n  /a/a.go:5 +0x1\n"+noise+
				"Previous read at 0x1 by goroutine 3:\n  /a/b.go:6 +0x1\n"+noise),
			4, "FAIL p TestX\n    WARNING: DATA RACE\n    /a/a.go:5 +0x1\n    /a/b.go:6 +0x1\n",
		},
		{
			"a race in the output of a test that has passed",
			failing("TestA", "testing.go:1: race detected during execution of test\n") +
				strings.Replace(failing("TestB", "WARNING: DATA RACE\nWrite at 0x1 by goroutine 2:\n  /a/a.go:5 +0x1\n"), `"fail"`, `"pass"`, 1),
			3, "FAIL p TestB\n    WARNING: DATA RACE\n    /a/a.go:5 +0x1\n",
		},
		{
			"a panic without the tests that it has ended",
			line("run", "TestA") + line("run", "TestB") + failing("", "panic: test timed out\n\t\tTestB (10m0s)\n"+noise),
			3, "FAIL p\n    panic: test timed out\n    TestB (10m0s)\n",
		},
		{"a test that was cut off", line("run", "TestA") + line("fail", ""), 5, "FAIL p TestA\n    did not end\n"},
		{
			"a process that was killed",
			line("run", "TestA") + failing("", "signal: killed\n"),
			5, "FAIL p\n    signal: killed\nFAIL p TestA\n    did not end\n",
		},
		{
			"too many",
			line("fail", "TestA") + line("fail", "TestB") + line("fail", "TestC") + line("fail", "TestD"),
			3, "FAIL p TestA\nFAIL p TestB\nand 2 more\n",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var out strings.Builder
			code := run([]string{"-brief", strconv.Itoa(tt.limit), "-"}, strings.NewReader(tt.events), &out, io.Discard)
			if out.String() != tt.want || (code == exitOK) != (tt.want == "") {
				t.Errorf("exit status %d and:\n%s\nwant:\n%s", code, &out, tt.want)
			}
		})
	}
}
