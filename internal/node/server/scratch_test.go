package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/internal/base/must"
)

func TestScratch_removesOnlyThoseOfDeadCopies(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	live, dead := must.Get(newScratch(root)), must.Get(newScratch(root))
	if err := dead.lock.Close(); err != nil {
		t.Fatal(err)
	}
	next := must.Get(newScratch(root))
	if live.check() != nil || dead.check() == nil {
		t.Errorf("the live one has %v, and the dead one %v", live.check(), dead.check())
	}
	if live.Close() != nil || next.Close() != nil || len(must.Get(os.ReadDir(root))) != 1 {
		t.Error("more than the lock of the root is left")
	}
}

func TestScratch_leavesSharedMemoryToJobsThatWouldLoseIt(t *testing.T) {
	own := t.TempDir()
	t.Setenv("XDG_RUNTIME_DIR", own)
	root := must.Get(openFirst(scratchRoots(true)))
	s := must.Get(newScratch(root))
	defer s.Close()
	if filepath.Dir(root) != own || !slices.Contains(Scratches(), s.path) {
		t.Errorf("the keys are in %s, and those in %q are hidden", s.path, Scratches())
	}
	t.Setenv("XDG_RUNTIME_DIR", "")
	if _, err := os.Stat("/var/tmp"); err == nil && filepath.Dir(scratchRoots(true)[0]) != "/var/tmp" {
		t.Errorf("without a directory of the user, the places are %q", scratchRoots(true))
	}
}
