package replica

import (
	"path/filepath"
	"testing"

	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestFound_L5_leavesOutARegistrarThatHasNoFile(t *testing.T) {
	inGroup(t, 0, func(w *world, _ []*registrar) {
		w.voters = 3
		noDirectory := filepath.Join(w.dirWith(nil), store.FileName)
		unable := w.start("unable", noDirectory)
		w.start("r1", "")
		w.start("r2", "")
		w.commit(waitingRun())
		if unable.hello().IsAble {
			w.Error("a registrar without a directory says that it can write")
		}
	})
}
