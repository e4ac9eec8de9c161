//go:build unix

package remote

import (
	"os"
	"path/filepath"
	"testing"
)

func TestIsEmptyInput_knowsFilesWithoutContent(t *testing.T) {
	t.Parallel()
	empty := filepath.Join(t.TempDir(), "empty")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{os.DevNull: true, empty: true, "/dev/zero": false, "input.go": false} {
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := isEmptyInput(f); got != want {
			t.Errorf("isEmptyInput(%s) = %t, want %t", path, got, want)
		}
		f.Close()
	}
}
