package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// A diary is what several tasks do, in the order in which they do it.
type diary struct {
	mu      sync.Mutex
	entries []string
}

func (d *diary) write(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.entries = append(d.entries, fmt.Sprintf(format, args...))
}

func (d *diary) read() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.entries)
}

// G-35: the second of three fails once; who else starts again is up to the
// strategy.
func TestSupervise_G35_strategies(t *testing.T) {
	t.Parallel()
	for strategy, want := range map[cluster.Strategy]string{
		cluster.OneForOne:  "start a, start b, start c, start b",
		cluster.OneForAll:  "start a, start b, start c, end a, end c, start a, start b, start c",
		cluster.RestForOne: "start a, start b, start c, end c, start b, start c",
	} {
		inBubble(t, func(w *world) {
			n := w.node("a")
			var d diary
			err := n.Supervise(w.ctx(), cluster.Supervision{Strategy: strategy}, func(ctx context.Context, nursery *cluster.Nursery) error {
				for i, name := range []string{"a", "b", "c"} {
					runs := 0
					nursery.Go(func(ctx context.Context) error {
						time.Sleep(time.Duration(i) * time.Microsecond) // Goroutines that start in order may run in another.
						d.write("start %s", name)
						if runs++; i == 1 && runs == 1 {
							time.Sleep(time.Second)
							return errOwn
						}
						<-ctx.Done()
						if strings.HasPrefix(context.Cause(ctx).Error(), "restarted") {
							time.Sleep(time.Duration(i) * time.Millisecond) // So that the order is known.
							d.write("end %s", name)
						}
						return ctx.Err()
					})
					time.Sleep(time.Millisecond)
				}
				time.Sleep(time.Second * 10)
				nursery.Cancel(nil)
				return nil
			})
			if got := strings.Join(d.read(), ", "); got != want || err != nil {
				w.Errorf("strategy %d: %s, %v; want %s", strategy, got, err, want)
			}
		})
	}
}

// G-35: beyond the limit the nursery gives up, ends the others, and says why.
func TestSupervise_G35_givesUpWithTheLastCause(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		runs := 0
		canceled := false
		began := time.Now()
		err := n.Supervise(w.ctx(), cluster.Supervision{Restarts: 2, Backoff: time.Second}, func(ctx context.Context, nursery *cluster.Nursery) error {
			nursery.Go(func(ctx context.Context) error { <-ctx.Done(); canceled = true; return ctx.Err() })
			nursery.Go(func(context.Context) error { runs++; return fmt.Errorf("run %d: %w", runs, errOwn) })
			return nil
		})
		if !errors.Is(err, cluster.ErrRestarts) || !errors.Is(err, errOwn) || !strings.Contains(err.Error(), "run 3") || strings.Contains(err.Error(), "run 2") {
			w.Errorf("got %v, want too many restarts and the last failure", err)
		}
		if took := time.Since(began); runs != 3 || !canceled || took != 3*time.Second {
			w.Errorf("%d runs in %v, the other canceled: %v; want 3 runs, pauses of 1 and 2 seconds", runs, took, canceled)
		}
	})
}

// G-35: what is Temporary or has done its work does not start again, a panic is a
// failure, and a nursery without children left returns.
func TestSupervise_G35_whoStartsAgain(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		n := w.node("a")
		var temporary, done, panics int // Of one task each.
		err := n.Supervise(w.ctx(), cluster.Supervision{}, func(ctx context.Context, nursery *cluster.Nursery) error {
			nursery.WithRestart(cluster.Temporary).Go(func(context.Context) error { temporary++; return errOwn })
			nursery.Go(func(context.Context) error { done++; return nil })
			time.Sleep(time.Second)
			nursery.Go(func(context.Context) error {
				if panics++; panics == 1 {
					panic("ouch")
				}
				return nil
			})
			return nil
		})
		if err != nil || temporary != 1 || done != 1 || panics != 2 {
			w.Errorf("%v; ran %d, %d and %d times, want 1, 1 and 2", err, temporary, done, panics)
		}
		permanent := 0
		err = n.Supervise(w.ctx(), cluster.Supervision{Restarts: -1}, func(ctx context.Context, nursery *cluster.Nursery) error {
			nursery.WithRestart(cluster.Permanent).Go(func(context.Context) error { permanent++; return nil })
			return nil
		})
		if !errors.Is(err, cluster.ErrRestarts) || permanent != 1 {
			w.Errorf("a permanent task that returns: %v after %d runs", err, permanent)
		}
	})
}

// G-35: an actor that somebody cancels starts again if it is Permanent: as a new
// one, which is found under the same name. Its owner may end it for good.
func TestSupervise_G35_actorsStartAgainAsNewOnes(t *testing.T) {
	t.Parallel()
	eachFabric(t, func(w *world) {
		n, other := w.node("a"), w.node("b")
		err := n.Supervise(w.ctx(), cluster.Supervision{Backoff: time.Millisecond}, func(ctx context.Context, nursery *cluster.Nursery) error {
			old, err := nursery.WithRestart(cluster.Permanent).Spawn(ctx, "permanent", serveDouble())
			if err != nil {
				return err
			}
			if _, err := nursery.Spawn(ctx, "transient", serveDouble()); err != nil {
				return err
			}
			for _, name := range []string{"permanent", "transient"} {
				if err := w.find(other, name).Cancel(ctx, errOwn); err != nil {
					return err
				}
			}
			again, err := other.WaitFor(ctx, "permanent")
			if err != nil {
				return err
			}
			stillServes(w, again)
			if again.ID().Equal(old.ID()) {
				w.Error("the new actor has the old one's UUID")
			}
			if _, err := double.Call(ctx, old, 1); !errors.Is(err, cluster.ErrNotFound) {
				w.Errorf("through the old portal: %v", err)
			}
			if _, err := other.Find(ctx, "transient"); !errors.Is(err, cluster.ErrNotFound) {
				w.Errorf("the transient actor: %v", err)
			}
			mine, err := n.Find(ctx, "permanent")
			if err != nil {
				return err
			}
			return mine.Cancel(ctx, nil) // Then nothing is left, and the nursery returns.
		})
		if err != nil {
			w.Error(err)
		}
	})
}

// G-35: a Supervision that makes no sense is refused.
func TestSupervise_G35_misuse(t *testing.T) {
	t.Parallel()
	inBubble(t, func(w *world) {
		for _, s := range []cluster.Supervision{{Strategy: 9}, {Within: -1}, {Backoff: -1}, {Backoff: 2, MaxBackoff: 1}} {
			err := w.node("a").Supervise(w.ctx(), s, func(context.Context, *cluster.Nursery) error { t.Error("the body ran"); return nil })
			if !errors.Is(err, cluster.ErrMisuse) {
				t.Errorf("%+v: %v", s, err)
			}
		}
	})
}
