//go:build unix

package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/command/cli"
)

func TestRuns_listIsNeverCutInSilence(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	settings, list := filepath.Join(dir, "node.yaml"), filepath.Join(dir, "list")
	for path, text := range map[string]string{
		settings: `pools: {slow: {command: [sleep, "1000"], protocol: lines, workers: 1, start_timeout: 1d}}`,
		list:     strings.Repeat("1\n", 101), // One more than the default limit.
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l := localWith(t, nil, "--config", settings)
	env := []string{"TANDEM_GATEWAY=" + l.gateway, "XDG_STATE_HOME=" + dir}
	batch, said, code := run(t, env, "node", "exec", "slow", "--each", list, "-d", "--timeout", "2d")
	batch = strings.TrimSpace(batch)
	if code != 0 {
		t.Fatalf("node exec exits with %d: %s", code, said)
	}
	if out, said, _ := run(t, env, "node", "runs", "--batch", batch, "-o", "jsonl"); strings.Count(out, "\n") != 101 || strings.Contains(said, "older") {
		t.Errorf("a batch of 101 runs has %d lines, and the note %q", strings.Count(out, "\n"), said)
	}
	for _, format := range cli.Formats() {
		if _, said, code := run(t, env, "node", "runs", "-o", format); code != 0 || !strings.Contains(said, "there are older runs than these 100") {
			t.Errorf("-o %s exits with %d, and says %q", format, code, said)
		}
	}
}
