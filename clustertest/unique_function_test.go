package clustertest_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/must"
)

const eraseNumber = cluster.Func[int, int]("erase")

func spawnEraser(t *testing.T, node *cluster.Node, name string) *cluster.Portal {
	t.Helper()
	return must.Get(node.Spawn(t.Context(), name, eraseNumber.Serve(func(_ context.Context, n int) (int, error) { return n, nil })))
}

func TestQueue_refusesTheUniqueTextOfAnotherFunction(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		once := cluster.RunOptions{Unique: "u", Delay: time.Minute}
		holder := must.Get(eraseNumber.Queue(t.Context(), spawnEraser(t, b.node, "eraser"), 1, once))
		wantRefusal := func(err error) {
			t.Helper()
			if !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), holder.ID()) {
				t.Errorf("got %v, want a refusal that names %v", err, holder.ID())
			}
		}
		for range 2 { // A node checks the first start, and the dispatcher knows the actor afterwards.
			_, err := noteNumber.Queue(t.Context(), b.portal, numbered{N: -1}, once)
			wantRefusal(err)
		}
		runs, _ := numberedRuns(3)
		runs[1].Options.Unique = "u"
		queued, err := noteNumber.QueueAll(t.Context(), b.portal, runs)
		wantRefusal(errsOf(t, err)[1])
		if queued[0] == nil || queued[1] != nil {
			t.Errorf("QueueAll returns %v", queued)
		}
	})
}

func TestQueue_givesAUniqueTextToOneOfTwoFunctionsThatAskAtOnce(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		var wg sync.WaitGroup
		var errs [2]error
		for i, name := range []string{"first", "second"} {
			eraser := spawnEraser(t, b.node, name)
			wg.Go(func() {
				_, errs[i] = eraseNumber.Queue(t.Context(), eraser, 1, cluster.RunOptions{Unique: "u", Delay: time.Minute})
			})
		}
		wg.Wait()
		if (errs[0] == nil) == (errs[1] == nil) || !errors.Is(errors.Join(errs[:]...), cluster.ErrMisuse) {
			t.Errorf("the starts end with %v", errs)
		}
	})
}
