//go:build unix

package e2e_test

import (
	"os/exec"
	"regexp"
	"testing"
)

var idOfRun = regexp.MustCompile(`[0-9a-f-]{36}`)

// runBuildStep runs a program such as git or go in dir. It has no deadline of its own, because a first build takes minutes.
func runBuildStep(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

// newHome returns the variables of a user with a home of their own.
func newHome(t *testing.T) []string {
	return []string{"HOME=" + t.TempDir(), "XDG_CONFIG_HOME=", "XDG_STATE_HOME=", patientLinks}
}
