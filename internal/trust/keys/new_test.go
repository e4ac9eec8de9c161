package keys

import (
	"os"
	"path/filepath"
	"testing"
)

func TestID_staysIfOthersMayReadIt(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := Create(dir); err != nil {
		t.Fatal(err)
	}
	want := ID(dir)
	if err := os.Chmod(filepath.Join(dir, IDFile), 0o644); err != nil {
		t.Fatal(err)
	}
	if got := ID(dir); got != want || got == "" {
		t.Errorf("the id is %q, and was %q", got, want)
	}
}
