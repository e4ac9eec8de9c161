package clustertest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/clustertest"
)

const doze = cluster.Func[time.Duration, int64]("doze")

// A dozer is a cluster in which the node front queues runs for the node back. Each run returns how many have begun.
type dozer struct {
	*clustertest.Cluster
	t           *testing.T
	front, back *cluster.Node
}

func withDozer(t *testing.T, test func(t *testing.T, d dozer)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, clustertest.Options{Queue: true})
		d := dozer{c, t, c.Node("front"), c.Node("back")}
		var begun atomic.Int64
		_, err := d.back.Spawn(t.Context(), "dozer", doze.Serve(func(ctx context.Context, length time.Duration) (int64, error) {
			begun.Add(1)
			select {
			case <-ctx.Done():
			case <-time.After(length):
			}
			return begun.Load(), context.Cause(ctx)
		}))
		if err != nil {
			t.Fatal(err)
		}
		test(t, d)
	})
}

func (d dozer) queue(length time.Duration, o cluster.RunOptions) *cluster.Run[int64] {
	d.t.Helper()
	run, err := doze.Queue(d.t.Context(), d.front.Named("dozer"), length, o)
	if err != nil {
		d.t.Fatal(err)
	}
	return run
}

func TestRun_isQueuedOnceAndAwaitedThroughOutages(t *testing.T) {
	withDozer(t, func(t *testing.T, d dozer) {
		d.Stall(d.front)
		time.AfterFunc(25*time.Second, func() { d.Release(d.front) })
		run := d.queue(time.Minute, cluster.RunOptions{})
		time.AfterFunc(5*time.Second, func() { d.Partition(d.front) })
		time.AfterFunc(3*time.Minute, d.Heal)
		if begun, err := run.Wait(t.Context()); begun != 1 || err != nil {
			t.Errorf("got %d, %v, want one run", begun, err)
		}
	})
}

func TestRun_isNotQueuedWithoutServers(t *testing.T) {
	withDozer(t, func(t *testing.T, d dozer) {
		d.Partition(d.front)
		begun := time.Now()
		_, err := doze.Queue(t.Context(), d.front.Named("dozer"), 0, cluster.RunOptions{})
		if took := time.Since(begun); !errors.Is(err, cluster.ErrUnreachable) || took > time.Minute {
			t.Errorf("got %v after %v", err, took)
		}
	})
}

func TestRun_isLostWithItsNode(t *testing.T) {
	withDozer(t, func(t *testing.T, d dozer) {
		run := d.queue(time.Hour, cluster.RunOptions{LostAfter: 10 * time.Second, AtMostOnce: true})
		time.Sleep(time.Second)
		d.Kill(d.back)
		for range 10 {
			if tree, err := run.Tree(t.Context()); len(tree) != 1 {
				t.Fatalf("beside a silent node: got %v, %v", tree, err)
			}
			time.Sleep(2 * time.Second)
		}
		_, err := run.Wait(t.Context())
		if lost, ok := errors.AsType[*cluster.LinkLost](err); !ok || lost.Peer.Name != "back" {
			t.Errorf("got %v, want a lost link to back", err)
		}
	})
}

func TestRun_waitHoldsNoDrainAndEndsWithItsNode(t *testing.T) {
	withDozer(t, func(t *testing.T, d dozer) {
		run, ended := d.queue(time.Hour, cluster.RunOptions{}), make(chan error)
		go func() {
			_, err := run.Wait(t.Context())
			ended <- err
		}()
		time.Sleep(time.Second)
		ctx, stop := context.WithTimeout(t.Context(), 3*time.Second)
		defer stop()
		if err := d.front.Drain(ctx); err != nil {
			t.Error(err)
		}
		if _, err := d.queue(time.Second, cluster.RunOptions{}).Wait(t.Context()); err != nil {
			t.Errorf("on a drained node: %v", err)
		}
		if err := d.front.Close(); err != nil {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("got %v, want ErrClosed", err)
		}
	})
}

func TestRun_misuse(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	n, err := cluster.Start(ctx, cluster.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	errOf := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"a cluster in memory": errOf(doze.Queue(ctx, n.Named("dozer"), 0, cluster.RunOptions{})),
		"no portal":           errOf(doze.Queue(ctx, nil, 0, cluster.RunOptions{})),
		"a zero run":          errOf(new(cluster.Run[int]).Wait(ctx)),
		"a nil run":           (*cluster.Run[int])(nil).Cancel(ctx, nil),
		"a served program":    errOf(n.Spawn(ctx, "sh", cluster.Program("").Serve(nil))),
		"an owner with a /":   errOf(cluster.Start(ctx, cluster.Config{Owner: "a/b"})),
	} {
		if !errors.Is(err, cluster.ErrMisuse) {
			t.Errorf("%s: got %v, want ErrMisuse", name, err)
		}
	}
}
