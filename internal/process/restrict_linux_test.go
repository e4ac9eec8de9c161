package process

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/internal/process/shim"
)

func TestExceeded_awaitsTheReportOfAShimThatHasRemovedTheGroups(t *testing.T) {
	t.Parallel()
	removed := filepath.Join(t.TempDir(), "removed")
	synctest.Test(t, func(t *testing.T) {
		tree := &Tree{reservation: new(reservation), done: make(chan struct{})}
		tree.reservation.Limits = shim.Limits{{Resource: Memory, Group: removed}}
		time.AfterFunc(time.Second, func() {
			tree.exceed(Memory)
			close(tree.done)
		})
		if got := tree.Exceeded(); got != Memory {
			t.Errorf("got %v, want the limit on memory", got)
		}
		<-tree.done
	})
}
