package checks

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestDocs_goCodeIsFromExamples looks for each block of Go in the guides among the tested examples. A
// block that begins with its package must be a whole file, apart from the package's comment. A file with one example of
// package server counts as the program that Go's documentation makes of it.
func TestDocs_goCodeIsFromExamples(t *testing.T) {
	unindented := func(s string) string { return regexp.MustCompile(`(?m)^\t+`).ReplaceAllString(s, "") }
	var sources []string
	for _, pattern := range []string{"cluster/example*_test.go", "client/example_test.go", "clustertest/guides_test.go", "service/example_test.go", "telemetry/sampling/example_test.go", "examples/*/*.go"} {
		names, _ := filepath.Glob(pattern) // The patterns are valid.
		for _, name := range names {
			if tests, _ := filepath.Glob(filepath.Dir(name) + "/*_test.go"); len(tests) > 0 {
				sources = append(sources, unindented(text(t, name)))
			}
		}
	}
	asProgram := strings.NewReplacer("package server_test", "package main", "func Example_jobs()", "func main()")
	for _, name := range []string{"server/example_jobs_test.go", "server/example_outbox_test.go"} {
		sources = append(sources, unindented(asProgram.Replace(text(t, name))))
	}
	pages := slices.Clone(actorGuides)
	for name := range strings.FieldsSeq("go-background from-river-asynq retries unique trees chains schedules values registrar who-stopped-it cancel-traces") {
		pages = append(pages, "docs/"+name+".md")
	}
	for _, page := range pages {
		for _, block := range goBlock.FindAllString(text(t, page), -1) {
			code := unindented(strings.TrimSuffix(strings.TrimPrefix(block, "```go\n"), "```"))
			has := strings.Contains
			if strings.HasPrefix(code, "package ") {
				has = strings.HasSuffix
			}
			if !slices.ContainsFunc(sources, func(source string) bool { return has(source, code) }) {
				t.Errorf("%s: no tested example in examples/ or package cluster has this code:\n%s", page, block)
			}
		}
	}
}
