package server

import (
	"os"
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
