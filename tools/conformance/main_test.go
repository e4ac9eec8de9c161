package main

import (
	"io"
	"strings"
	"testing"
)

func TestRun_mistakesExitWith2(t *testing.T) {
	pass := line("pass", "TestX_B01")
	for _, tt := range []struct{ name, args, stdin string }{
		{"nothing to read", "-", ""},
		{"plain text", "-", "ok  \tp\t0.1s\n"},
		{"not an event", "-", "{}\n"},
		{"text in between", "-", pass + "PASS\n" + pass},
		{"endless line", "-", strings.Replace(pass, "TestX", strings.Repeat("x", maxLine), 1)},
		{"stdin and packages", "- ./...", pass},
		{"unknown flag", "-nope", pass},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var out, errs strings.Builder
			if code := run(strings.Fields(tt.args), strings.NewReader(tt.stdin), &out, &errs); code != exitMisuse {
				t.Errorf("exit status %d, want %d", code, exitMisuse)
			}
			if out.Len() > 0 || errs.Len() == 0 {
				t.Errorf("stdout %q, stderr %q", &out, &errs)
			}
		})
	}
}

// passing returns a result of go test in which every scenario but skip passes.
func passing(t *testing.T, skip string) string {
	t.Helper()
	scenarios, err := parseScenarios(scenarioText)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, s := range scenarios {
		if s.na == "" && s.id != skip {
			b.WriteString(line("pass", "TestX_"+strings.ReplaceAll(s.id, "-", "")))
		}
	}
	return b.String()
}

func TestRun_exitStatusSaysWhetherAllPassed(t *testing.T) {
	for _, tt := range []struct {
		name, args, stdin string
		code              int
		want              string
	}{
		{"all pass", "-", passing(t, ""), exitOK, "\n300 scenarios: 297 pass, 0 fail, 0 missing, 3 n/a\n"},
		{"one missing", "-", passing(t, "K-12"), exitFailed, " 296 pass, 0 fail, 1 missing, 3 n/a\n"},
		{"one fails", "-", passing(t, "") + line("fail", "TestX_B01"), exitFailed, " 296 pass, 1 fail, 0 missing"},
		{"typo", "-", passing(t, "") + line("pass", "TestX_B77"), exitFailed, "\nunknown ID B-77: p TestX_B77\n"},
		{"plain test fails", "-", passing(t, "") + line("fail", "TestY"), exitFailed, "\nFAIL p TestY\n"},
		{"package fails", "-", passing(t, "") + line("fail", ""), exitFailed, "\nFAIL p\n"},
		{"a benchmark runs", "-", passing(t, "") + line("run", "BenchmarkX") + line("pass", ""), exitOK, " 0 fail"},
		{"a benchmark fails", "-", passing(t, "") + line("run", "BenchmarkX") + line("fail", ""), exitFailed, "\nFAIL p BenchmarkX\n"},
		{"input is cut off", "-", passing(t, "") + line("start", ""), exitFailed, "did not end"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var out strings.Builder
			code := run(strings.Fields(tt.args), strings.NewReader(tt.stdin), &out, io.Discard)
			if code != tt.code || !strings.Contains(out.String(), tt.want) {
				t.Errorf("exit status %d, want %d and %q; got:\n%s", code, tt.code, tt.want, &out)
			}
		})
	}
}

func TestRun_helpIsNoMistake(t *testing.T) {
	var errs strings.Builder
	if code := run([]string{"-h"}, nil, io.Discard, &errs); code != exitOK || !strings.Contains(errs.String(), "usage:") {
		t.Errorf("exit status %d, stderr %q", code, &errs)
	}
}

func TestGoTest_readsWhatGoSays(t *testing.T) {
	var errs strings.Builder
	results, err := goTest([]string{"-vet=off", "./testdata/fixture"}, &errs)
	if err == nil || !strings.Contains(err.Error(), "exit status 1") {
		t.Errorf("error %v, want exit status 1", err)
	}
	var out strings.Builder
	report(&out, []scenario{{id: "B-01", title: "x"}, {id: "B-02", title: "y"}}, results)
	for _, want := range []string{
		"\nB-01  pass     m---  x ", "(skipped TestContext_B01_passes/nats: no broker here)",
		"\nB-02  FAIL     ---u  y ", "fixture_test.go:11: got 1, want 2\n",
		"\n2 scenarios: 1 pass, 1 fail, 0 missing, 0 n/a\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
	if !strings.Contains(errs.String(), "FAIL\tgithub.com/tandem-actors/tandem/tools/conformance/testdata/fixture\t") {
		t.Errorf("progress was %q", &errs)
	}
}

func TestGoTest_saysWhyThereAreNoResults(t *testing.T) {
	if results, err := goTest([]string{"-mod=nonsense"}, io.Discard); err == nil || results != nil {
		t.Errorf("go that refuses to start: %v, %v, want an error", results, err)
	}
	t.Setenv("PATH", t.TempDir())
	if results, err := goTest(nil, io.Discard); err == nil || results != nil {
		t.Errorf("no go: %v, %v, want an error", results, err)
	}
}
