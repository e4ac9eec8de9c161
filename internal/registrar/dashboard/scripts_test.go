package dashboard_test

import (
	"cmp"
	"os"
	"os/exec"
	"testing"
)

// The scripts that draw nothing are tested without a browser.
func TestScripts_passTheirTests(t *testing.T) {
	t.Parallel()
	nodejs, err := exec.LookPath(cmp.Or(os.Getenv("NODEJS"), "nodejs"))
	if err != nil {
		t.Skip("needs nodejs")
	}
	for _, script := range []string{"testdata/feed.test.js"} {
		if _, err := os.Stat(script); err != nil { // This also makes go test notice a change.
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), nodejs, script).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", script, err, out)
		}
	}
}
