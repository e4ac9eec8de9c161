//go:build linux

package manual

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestREADME runs the console blocks of README.md. The README has no comments that steer the test, so each query is
// repeated until it prints what the README shows.
func TestREADME(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ip"); err != nil || os.Getuid() != 0 || testing.Short() {
		t.Skip("the machines of a page need root and the program ip, and take too long for -short")
	}
	if out, err := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--mount-proc", "--fork", "true").CombinedOutput(); err != nil {
		t.Skipf("the machines of a page need namespaces: %v: %s", err, out)
	}
	dependOnProduct(t)
	bin := os.Getenv("TANDEM_TEST_BIN")
	if bin == "" {
		bin = t.TempDir()
		if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-w", "-o", bin, "../../cmd/tandem").CombinedOutput(); err != nil {
			t.Fatalf("build tandem: %v\n%s", err, out)
		}
	}
	steps, err := parse(strings.NewReplacer("```sh", "```text", "```go", "```text").Replace(read(t, "README.md")))
	if err != nil || len(steps) == 0 {
		t.Fatalf("README.md: got %d commands and the error %v", len(steps), err)
	}
	isQuery := regexp.MustCompile(`^tandem (registrar list|ps|explain)\b`).MatchString
	env := []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
	r := &reader{T: t, page: "README.md", machines: startMachines(t, env), words: map[string]string{}}
	for _, r.step = range steps {
		r.step.repeats = isQuery(r.step.text)
		r.follow()
	}
}
