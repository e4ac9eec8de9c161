package testkit

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// handle matches the start of a statement that adds a route to a mux, with a method.
var handle = regexp.MustCompile(`mux\.Handle(Func)?\("[A-Z]+ `)

// CoversRoutes checks that a test's table of routes, such as "GET /v1/runs", is complete. routes must contain every
// operation of the OpenAPI document. The number of its other routes must equal the number that the packages in dirs
// add to a mux directly, minus described, the number of those that the document also has.
func CoversRoutes(t *testing.T, routes []string, document string, described int, dirs ...string) {
	t.Helper()
	var api struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal([]byte(document), &api); err != nil || len(api.Paths) == 0 {
		t.Fatalf("no OpenAPI document: %v", err)
	}
	for path, methods := range api.Paths {
		for method := range maps.Keys(methods) {
			route := strings.ToUpper(method) + " " + path
			if !slices.Contains(routes, route) {
				t.Errorf("the table lacks %s", route)
			}
			routes = slices.DeleteFunc(routes, func(r string) bool { return r == route })
		}
	}
	byHand := -described
	for _, dir := range dirs {
		files, _ := filepath.Glob(filepath.Join(dir, "*.go")) // The pattern is valid.
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasSuffix(file, "_test.go") {
				byHand += len(handle.FindAll(text, -1))
			}
		}
	}
	if len(routes) != byHand {
		t.Errorf("%d routes are not in the OpenAPI document, but the table has only %q", byHand, routes)
	}
}
