package statedir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOpenOwn_hidesNoFilesOfTheUserFromGit(t *testing.T) {
	t.Parallel()
	for _, name := range []string{".gitignore", ".git", "go.mod"} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenOwn(dir); err != nil {
			t.Fatal(err)
		}
		if text, _ := os.ReadFile(filepath.Join(dir, ".gitignore")); len(text) > 0 {
			t.Errorf("beside %s, git ignores %q", name, text)
		}
	}
}

func TestOpenOwn_leavesTheWorkingDirectoryToGit(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := OpenOwn("."); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(".gitignore"); err == nil {
		t.Error("git ignores the working directory")
	}
}
