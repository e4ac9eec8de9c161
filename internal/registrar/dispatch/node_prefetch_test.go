package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// addBacklog adds n runs, which have limits as those of real clients do.
func (w *world) addBacklog(n int, options ...option) {
	limited := func(a *queue.Add) { a.Waiting.Limits = new(queue.Limits) }
	for range n {
		time.Sleep(time.Millisecond) // This orders their ids.
		w.add(append([]option{limited}, options...)...)
	}
}

// prefetches asks for one run with a worker and three without, for a function that declares p.
func prefetches(a identity.ActorID, p runopt.Policy) *queue.Exchange {
	x := wants(a, 1)
	x.Wants[0].Prefetch = 3
	x.Wants[0].Defaults = map[string]runopt.Policy{"job": p}
	x.Wants[0].Enforces = &queue.Enforcement{Leases: true, InGroup: time.Minute}
	return x
}

func TestPrefetch_Q34NeedsARequest(t *testing.T) {
	t.Parallel()
	on, retried := runopt.Policy{Prefetch: new(true)}, runopt.Policy{Retries: 1, RetryOn: runopt.OnLost}
	plain, batch := func(*queue.Add) {}, identity.New()
	for name, c := range map[string]struct {
		policy runopt.Policy
		option option
		want   int
	}{
		"by default":              {runopt.Policy{}, plain, 1},
		"on request":              {on, plain, 4},
		"retries of the function": {retried, plain, 1},
		"retries of the run":      {runopt.Policy{}, retries(1, runopt.OnLost), 1},
		"retries on request":      {on, retries(1, runopt.OnLost), 4},
		"turned off":              {runopt.Policy{Prefetch: new(false)}, retries(1, runopt.OnLost), 1},
		"groups":                  {on, func(a *queue.Add) { a.Record.Run.Group = a.Record.Run.ID.String() }, 1},
		"an expiry":               {on, withPlan(queue.Plan{ExpiresIn: time.Hour}), 1},
		"a limited batch":         {on, func(a *queue.Add) { a.Record.Run.Batch, a.Waiting.AtOnce = batch, 9 }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				w.addBacklog(5, c.option)
				got := w.ask(prefetches(a, c.policy))
				if len(got.Assigned) != c.want || got.Left[0] != 5-c.want {
					w.Fatalf("the node gets %d runs, and %v are left; want %d of 5", len(got.Assigned), got.Left, c.want)
				}
				if c.want > 1 && !got.Assigned[0].MayPrefetch {
					w.Error("the node is not told that it may prefetch")
				}
				if c.policy.Prefetch == nil && got.Assigned[0].MayPrefetch {
					w.Error("the node is told that it may prefetch")
				}
			})
		})
	}
}

func TestPrefetch_Q34SkipsNoRun(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.addBacklog(2)
		w.addBacklog(1, withPlan(queue.Plan{ExpiresIn: time.Hour}))
		w.addBacklog(2)
		if got := len(w.ask(prefetches(a, runopt.Policy{Prefetch: new(true)})).Assigned); got != 2 {
			w.Errorf("the node gets %d runs, want 2", got)
		}
	})
}

func TestPrefetch_Q34LeavesRunsForOtherActors(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b := w.join("a", "job"), w.join("b", "job")
		w.addBacklog(sparePerActor + 4)
		got := w.round(prefetches(a, runopt.Policy{Prefetch: new(true)}), wants(b, 2))
		if len(got[0].Assigned) != 2 || len(got[1].Assigned) != 2 {
			w.Errorf("the nodes get %d and %d runs, want 2 each", len(got[0].Assigned), len(got[1].Assigned))
		}
	})
}

func TestPrefetch_Q35Recalls(t *testing.T) {
	t.Parallel()
	batch := identity.New()
	for name, c := range map[string]struct {
		event func(*world)
		want  int
	}{
		"the same priority": {func(w *world) { w.add() }, 0},
		"a higher priority": {func(w *world) { w.add(func(a *queue.Add) { a.Record.Run.Priority = 1 }) }, 1},
		"a pause":           {func(w *world) { w.ask(&queue.BatchChange{ID: batch, Paused: new(true)}) }, 1},
		"a limit":           {func(w *world) { w.ask(&queue.BatchChange{ID: batch, Limit: new(1)}) }, 1},
		"a backlog":         {func(w *world) { w.ask(wants(w.actors[1], sparePerActor-1)) }, 0},
		"an empty queue":    {func(w *world) { w.ask(wants(w.actors[1], sparePerActor)) }, 1},
		"a canceled batch":  {func(w *world) { w.ask(cancelsAll(batch, "")) }, 1},
		"a canceled owner":  {func(w *world) { w.ask(cancelsAll(identity.UUID{}, "alice")) }, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				a := w.join("a", "job")
				w.join("b", "job")
				w.addBacklog(sparePerActor+4, inBatch(batch))
				w.ask(prefetches(a, runopt.Policy{Prefetch: new(true)}))
				w.notice(a)
				c.event(w)
				if got := w.notice(a).Recalls; len(got) != c.want {
					w.Errorf("the node gets the recalls %v, want %d", got, c.want)
				}
			})
		})
	}
}

func TestPrefetch_Q35PutsNoHigherPriorityBehindPrefetchedRuns(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.addBacklog(8)
		x := prefetches(a, runopt.Policy{Prefetch: new(true)})
		w.ask(x)
		x.Wants[0].Workers = 0
		urgent := start(func(a *queue.Add) { a.Record.Run.Priority, a.Waiting.Limits = 1, new(queue.Limits) })
		got := w.round(urgent, x)[1].Assigned
		if recalls := w.notice(a).Recalls; len(got) > 0 || len(recalls) != 1 {
			w.Errorf("the node gets %d runs and the recalls %v, want only a recall", len(got), recalls)
		}
	})
}
