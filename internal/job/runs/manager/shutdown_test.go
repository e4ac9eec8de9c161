package manager

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

func TestStop_R14_givesAQueuedRunItsEndAfterItsWork(t *testing.T) {
	t.Parallel()
	const cleanup = 30 * time.Second
	s := new(shim)
	inPool := []Option{s.install}
	// Only a pool has a ladder, so only its work is awaited to its end.
	for _, c := range []struct {
		job.Spec
		options []Option
		want    string
	}{
		{job.Spec{}, inPool, journal.RunCanceled},
		{job.Spec{Options: runopt.Options{Group: "deploy"}}, inPool, journal.RunCanceled},
		{job.Spec{Options: runopt.Options{Unique: "deploy"}}, inPool, journal.RunCanceled},
		{job.Spec{Options: runopt.Options{Group: "deploy"}}, nil, journal.RunLost},
		{job.Spec{Options: runopt.Options{Unique: "deploy"}}, nil, journal.RunLost},
	} {
		inWorld(t, Limits{}, func(w *world) {
			p, _ := w.far.Spawn(w.Context(), "slow", task("tidy", func(ctx context.Context, _ *counter, _ int) (int, error) {
				s.isBusy.Store(true)
				defer s.isBusy.Store(false)
				<-ctx.Done()
				time.Sleep(cleanup)
				return 0, context.Cause(ctx)
			}))
			w.actor = p
			c.Endpoint, c.Arg = "tidy", []byte("0")
			d := w.offerSpec(c.Spec)
			d.heard()
			stopped := time.Now()
			w.manager.Stop(errors.New("maintenance"))
			took := time.Since(stopped)
			if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.State != c.want || took < cleanup && c.want == journal.RunCanceled {
				w.Errorf("after %v, the ends are %+v, want one that is %s", took, ended, c.want)
			}
			time.Sleep(cleanup)
		}, c.options...)
	}
}

var tidy = job.Spec{Endpoint: "tidy", Arg: []byte("0")}

// slowToEnd returns the endpoint of tidy, which returns so long after its cancel.
func slowToEnd(cleanup time.Duration) cluster.Endpoint {
	return cluster.Func[int, int](tidy.Endpoint).Serve(func(ctx context.Context, _ int) (int, error) {
		<-ctx.Done()
		time.Sleep(cleanup)
		return 0, context.Cause(ctx)
	})
}

// atBothNodes runs f with an actor on the node of the manager, and with one on another.
func atBothNodes(t *testing.T, e cluster.Endpoint, f func(w *world, host *cluster.Node)) {
	t.Parallel()
	for _, isLocal := range []bool{true, false} {
		inWorld(t, Limits{}, func(w *world) {
			host := w.far
			if !isLocal {
				host = w.cluster.Node("other")
			}
			w.spawn(host, e)
			f(w, host)
			time.Sleep(time.Minute)
		}, WithVirtualTime())
	}
}

func TestStop_R14_waitsForTheGraceOfAGoHandler(t *testing.T) {
	atBothNodes(t, slowToEnd(50*time.Second).WithCancelGrace(time.Minute), func(w *world, _ *cluster.Node) {
		d := w.offerAttempt(tidy)
		w.manager.Stop(errors.New("maintenance"))
		if _, ended := d.heard(); len(ended) != 1 || !ended[0].Run.Drained || ended[0].NoRetry {
			w.Errorf("the ends are %+v, want a drained one", ended)
		}
	})
}

func TestStop_R21_repeatsAnOverdueRunUnlessItWasStoppedBefore(t *testing.T) {
	for _, first := range []string{"nothing", "timeout", "cancel"} {
		t.Run(first, func(t *testing.T) {
			atBothNodes(t, slowToEnd(time.Minute), func(w *world, host *cluster.Node) {
				spec := tidy
				spec.LostAfter = time.Hour
				if first == "timeout" {
					spec.Timeout = 5 * time.Second
				}
				d := w.offerAttempt(spec)
				if first == "cancel" {
					_ = host.Portal(w.actor.ID()).Cancel(w.Context(), nil) // The handler is too slow.
				}
				d.heard()
				w.manager.Stop(errors.New("maintenance"))
				_, ended := d.heard()
				if len(ended) != 1 || ended[0].Run.State != journal.RunLost || ended[0].NoRetry != (first != "nothing") {
					w.Fatalf("on %v, the ends are %+v", host.ID(), ended)
				}
				if waitsForLease := ended[0].RetryIn > spec.LostAfter; waitsForLease != (host != w.far) {
					w.Errorf("on %v, the pause is %v", host.ID(), ended[0].RetryIn)
				}
			})
		})
	}
}

func TestDrain_waitsUntilTheLastReaderLeaves(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.endPrivately()
		var hasRead atomic.Bool
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			time.Sleep(10 * time.Second) // By now, only the unread result holds up the drain.
			_, _ = w.Attacher().Attach(w.Context(), run, runs.View{}, runs.Reader{Attached: func(journal.Run) error {
				time.Sleep(5 * time.Second)
				hasRead.Store(true)
				return nil
			}})
		})
		if err := w.manager.Drain(w.Context()); err != nil || !hasRead.Load() {
			w.Errorf("the drain returns %v; the reader is done: %t", err, hasRead.Load())
		}
	})
}
