package registrar

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// An interrupted rotation leaves two keys in each file, and prints how to continue.
func TestKeysRotate_stoppedSaysHowToGoOn(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "keys")
	run := func(ctx context.Context, args ...string) (cli.Code, string) {
		var out, errOut bytes.Buffer
		code := cli.Run(ctx, Command(), append([]string{"keys"}, args...), &out, &errOut)
		return code, errOut.String()
	}
	if code, stderr := run(t.Context(), "new", dir); code != cli.OK {
		t.Fatalf("exits %d: %s", code, stderr)
	}
	// Processes would have no time to see each step.
	if code, stderr := run(t.Context(), "rotate", dir, "--settle=-1s"); code != cli.Usage {
		t.Errorf("with less than no time, exits %d, prints %q", code, stderr)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if code, stderr := run(stopped, "rotate", dir); code == cli.OK || !strings.Contains(stderr, "continue with: registrar keys rotate --step use, then drop") {
		t.Errorf("exits %d, prints %q", code, stderr)
	}
	for _, step := range []string{"use", "drop"} {
		if code, stderr := run(t.Context(), step, dir); code != cli.OK {
			t.Errorf("%s exits %d: %s", step, code, stderr)
		}
	}
}

func TestCreateKeys_bringTLSAndStayOutOfGit(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "keys")
	if err := createKeys(dir); err != nil {
		t.Fatal(err)
	}
	if certificates, err := keys.OpenServerTLS(dir); err != nil || certificates.Server() == nil {
		t.Errorf("a server with these keys has no certificate: %v", err)
	}
	if text, err := os.ReadFile(filepath.Join(dir, ".gitignore")); !strings.HasSuffix(string(text), "\n*\n") {
		t.Errorf("git ignores %q, %v", text, err)
	}
}
