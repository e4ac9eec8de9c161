//go:build unix

package integration_test

import (
	"flag"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var suite = flag.String("conformance", "", "the `command` that runs the official conformance suite of MCP")

// undeclared matches the scenarios for features that the gateway does not declare. server-sse-polling is for servers
// whose streams can be resumed.
var undeclared = regexp.MustCompile(`^(resources|prompts|completion|elicitation|logging)-|^tools-call-(with-logging|sampling|elicitation)$|^server-sse-polling$`)

// TestConformance runs all other scenarios, so that those of a newer suite are not missed.
func TestConformance(t *testing.T) {
	if *suite == "" {
		t.Skip("needs Node.js 22 and a package from npm; run make mcp-conformance")
	}
	run := func(t *testing.T, args ...string) string {
		command := slices.Concat(strings.Fields(*suite), args)
		cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
		cmd.Dir = t.TempDir()
		output, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %.5000s", err, output)
		}
		return string(output)
	}
	w := newWorld(t)
	scenarios := regexp.MustCompile(`(?m)^  - (\S+)`).FindAllStringSubmatch(run(t, "list", "--server"), -1)
	if len(scenarios) == 0 {
		t.Fatal("the suite lists no scenarios")
	}
	for _, match := range scenarios {
		t.Run(match[1], func(t *testing.T) {
			if undeclared.MatchString(match[1]) {
				t.Skip("the gateway does not declare this feature")
			}
			output := run(t, "server", "--url", w.url+"/mcp", "--scenario", match[1])
			passed := regexp.MustCompile(`Passed: [1-9]\d*/\d+, 0 failed, 0 warnings`).FindString(output)
			t.Log(passed)
			if passed == "" {
				t.Error(output)
			}
		})
	}
}
