package clustertest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/worker"
)

type numbered struct {
	N       int
	Padding string
}

const noteNumber = cluster.Func[numbered, int]("note")

// A notebook is an actor with one worker, and the numbers of the runs that have begun there.
type notebook struct {
	*clustertest.Cluster
	node   *cluster.Node
	portal *cluster.Portal

	mu    sync.Mutex
	noted []int
}

func withNotebook(t *testing.T, test func(*testing.T, *notebook)) {
	t.Parallel()
	clustertest.Test(t, clustertest.Options{Queue: true}, func(t *testing.T, c *clustertest.Cluster) {
		b := &notebook{Cluster: c, node: c.Node("a")}
		b.portal = must.Get(b.node.Spawn(t.Context(), "book", noteNumber.Serve(func(_ context.Context, in numbered) (int, error) {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.noted = append(b.noted, in.N)
			return in.N, nil
		}).WithLimit(1)))
		test(t, b)
	})
}

// expect waits for runs, and checks which numbers have been noted.
func (b *notebook) expect(t *testing.T, runs []*cluster.Run[int], want []int) {
	t.Helper()
	for _, run := range slices.Backward(runs) {
		if run != nil {
			must.Get(run.Wait(t.Context()))
			break
		}
	}
	time.Sleep(10 * time.Second) // A run that was queued twice would begin meanwhile.
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Equal(b.noted, want) {
		t.Errorf("the runs %v have begun, want %v", b.noted, want)
	}
}

func numberedRuns(count int) (runs []cluster.NewRun[numbered], numbers []int) {
	for i := range count {
		runs, numbers = append(runs, cluster.NewRun[numbered]{Arg: numbered{N: i}}), append(numbers, i)
	}
	return runs, numbers
}

func TestQueueAll_keepsTheOrderWhicheverWayARunGoes(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		must.Get(noteNumber.Queue(t.Context(), b.portal, numbered{N: -1}, cluster.RunOptions{Delay: time.Hour})) // The node checks the first run.
		runs, numbers := numberedRuns(300)
		runs[5].Options.AtLeastOnce = true // It checks the first with a lease, too.
		runs[20].Arg.Padding = strings.Repeat("x", 20<<10)
		runs[30].Options.ID = "d41d8cd9-8f00-b204-e980-0998ecf8427e"
		runs[40].Options.IdempotencyKey = "k"
		runs[50].Options.Timeout = time.Hour
		queued := must.Get(noteNumber.QueueAll(t.Context(), b.portal, runs))
		b.expect(t, queued, numbers)
		for _, i := range []int{0, 5, 6, 20, 30, 31, 299} {
			if got, err := queued[i].Wait(t.Context()); got != i || err != nil {
				t.Errorf("the handle %d has the result %d, %v", i, got, err)
			}
		}
		b.expect(t, must.Get(noteNumber.QueueAll(t.Context(), b.portal, runs[:2])), append(numbers, 0, 1)) // These are new runs.
	})
}

func TestQueueAll_refusesOnlyTheRunsThatAreWrong(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		runs, _ := numberedRuns(10)
		runs[2].Options.Timeout = -1
		runs[4].Options.IdempotencyKey, runs[5].Options.IdempotencyKey = "k", "k"
		runs[7].Options.IdempotencyKey = "same"
		runs[8] = runs[7]
		for range 2 { // The repeat queues nothing.
			queued, err := noteNumber.QueueAll(t.Context(), b.portal, runs)
			all, ok := errors.AsType[*cluster.QueueAllError](err)
			if !ok || !errors.Is(err, cluster.ErrMisuse) || !strings.Contains(err.Error(), "2 of 10") {
				t.Fatalf("got %v", err)
			}
			for i, err := range all.Errs {
				if isWrong := i == 2 || i == 5; errors.Is(err, cluster.ErrMisuse) != isWrong || (queued[i] == nil) != isWrong {
					t.Errorf("run %d: got %v, %v", i, queued[i], err)
				}
			}
			if queued[7].ID() != queued[8].ID() {
				t.Error("one key has two runs")
			}
			b.expect(t, queued, []int{0, 1, 3, 4, 6, 7, 9})
		}
	})
}

func TestQueueAll_endsAtAFailureThatIsNotAboutOneRun(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		runs, _ := numberedRuns(3)
		_, err := noteNumber.QueueAll(t.Context(), b.node.Named("nobody"), runs)
		all, ok := errors.AsType[*cluster.QueueAllError](err)
		if !ok || !errors.Is(all.Errs[2], cluster.ErrNotFound) || !strings.Contains(all.Errs[2].Error(), "index 0") {
			t.Errorf("got %v", err)
		}
		if queued, err := noteNumber.QueueAll(t.Context(), b.portal, nil); len(queued) != 0 || err != nil {
			t.Errorf("no runs: got %v, %v", queued, err)
		}
		if _, err := noteNumber.QueueAll(t.Context(), nil, runs); !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("no portal: got %v", err)
		}
	})
}

func TestQueueAll_isRepeatedAfterAnOutageWithoutQueuingARunTwice(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		must.Get(noteNumber.Queue(t.Context(), b.portal, numbered{N: -1}, cluster.RunOptions{Delay: time.Hour}))
		runs, numbers := numberedRuns(260)
		b.Partition(b.node)
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		_, err := noteNumber.QueueAll(ctx, b.portal, runs) // The node goes on with the first message.
		all, ok := errors.AsType[*cluster.QueueAllError](err)
		if !ok || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("got %v", err)
		}
		for i, err := range all.Errs {
			if !errors.Is(err, cluster.ErrUnreachable) || errors.As(err, new(*cluster.UnconfirmedError)) != (i < 256) {
				t.Fatalf("run %d: got %v", i, err)
			}
		}
		b.Heal()
		time.Sleep(10 * time.Second)
		b.expect(t, must.Get(noteNumber.QueueAll(t.Context(), b.portal, runs)), numbers)
	})
}

func TestQueueAll_addsTheRunsOfAJobToItsTree(t *testing.T) {
	withNotebook(t, func(t *testing.T, b *notebook) {
		const split = cluster.Func[int, cluster.None]("split")
		p := must.Get(b.node.Spawn(t.Context(), "splitter", split.Serve(func(ctx context.Context, count int) (cluster.None, error) {
			runs, _ := numberedRuns(count)
			for i := range runs {
				runs[i].Options.IdempotencyKey = worker.InfoOf(ctx).ID + string(rune('a'+i))
			}
			_, err := noteNumber.QueueAll(ctx, b.portal, runs)
			return cluster.None{}, err
		})))
		root := must.Get(split.Queue(t.Context(), p, 5, cluster.RunOptions{}))
		if err := root.WaitTree(t.Context()); err != nil {
			t.Fatal(err)
		}
		if tree := must.Get(root.Tree(t.Context())); len(tree) != 6 {
			t.Errorf("the tree is %+v", tree)
		}
		b.expect(t, nil, []int{0, 1, 2, 3, 4})
	})
}
