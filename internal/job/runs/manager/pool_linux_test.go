package manager

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// withPool is inWorld in real time, for an actor that is a pool of cat. There is one node, so no link can time out.
func withPool(t *testing.T, f func(w *world), options ...Option) {
	c := simcluster.New(t, simcluster.Options{Config: cluster.Config{LinkTimeout: testkit.Timeout, OpenTimeout: testkit.Timeout}})
	n := c.Node("far")
	w := &world{T: t, Client: runs.Client{Node: n}, cluster: c, far: n}
	p, err := pool.Start(t.Context(), pool.Config{Command: []string{"cat"}, Protocol: pool.Lines, Workers: 1, Prefetch: new(true)}, nil)
	w.must(err)
	defer p.Close(t.Context())
	w.spawn(n, p.Endpoints()...)
	w.emptyQueue()
	pools := map[identity.UUID]*pool.Pool{w.actor.ID().UUID: p}
	options = append(options, WithPools(func(id identity.UUID) *pool.Pool { return pools[id] }))
	w.manager, err = New(n, Limits{}, slog.New(slog.DiscardHandler), options...)
	w.must(err)
	defer w.manager.Wait()
	defer w.manager.Stop(errors.New("the test is over"))
	f(w)
}

func TestPool_runsAProgramWithALeaseAndATimeout(t *testing.T) {
	t.Parallel()
	withPool(t, func(w *world) {
		spec := job.Spec{Endpoint: "run", Program: new(job.ExecArgs), Unattended: runs.Forever, Options: runopt.Options{LostAfter: time.Hour, Timeout: time.Hour}}
		run, err := runs.StartRun.Call(w.as("alice"), w.service(), runs.StartRequest{ID: identity.New(), Actor: w.actor.ID(), Spec: spec})
		w.must(err)
		if run.LostAfter != time.Hour || run.KilledAfter <= time.Hour {
			w.Errorf("the run is lost after %v, and killed after %v", run.LostAfter, run.KilledAfter)
		}
		w.manager.mu.Lock()
		r := w.manager.all[run.ID]
		begun, taken := r.Run.Begun, r.tracker.Began()
		w.manager.mu.Unlock()
		if !begun.Equal(taken) {
			w.Errorf("the run has begun at %v, but its worker took it at %v", begun, taken)
		}
		w.must(w.Attacher().Send(w.Context(), run, job.Input{Bytes: []byte("hello")}))
		w.must(w.Attacher().Send(w.Context(), run, job.Input{End: true}))
		if got, end := w.transcript(w.Context(), run, runs.View{}); got != "hello" || end.Run.State != journal.RunOK {
			w.Errorf("got %q, then %s", got, end.Run.Verdict())
		}
	})
}

func TestPrefetch_freesNoWorkerForTheEndOfARunThatBypassesTheQueue(t *testing.T) {
	t.Parallel()
	withPool(t, func(w *world) {
		p, c := w.manager.actors.pool(w.actor.ID().UUID), w.manager.consumer
		c.mu.Lock()
		defer c.mu.Unlock()
		c.ended = []ended{{}}
		if c.prefetch.hasFreeWorker(p, p.Capacity()) {
			w.Error("a full pool has a free worker")
		}
		c.ended = nil
	})
}

func TestPrefetch_R18_feedsAPool(t *testing.T) {
	t.Parallel()
	const total = 12
	start := process.Now()
	// With this clock, runs are short on a busy machine, too.
	frozen := func(m *Manager) { m.now = func() process.Instant { return start } }
	withPool(t, func(w *world) {
		spec := job.Spec{Endpoint: "run", Program: new(job.ExecArgs), NoInput: true, Unattended: runs.Forever}
		q := queue.ClientOf(w.far.Internal(door.Key{}).Journal())
		b := &backlog{Bus: q.Bus, spec: &spec, needsOption: true, waiting: map[string][]int{"alice": naps(total, 0)}}
		q.Bus = b
		var got backlogCounts
		for end := time.Now().Add(testkit.Timeout); got.ended+got.returned < total && time.Now().Before(end); {
			w.offerRuns("alice", total-got.assigned, spec.Wanted())
			got, _ = b.after(20 * time.Millisecond)
		}
		if got.ended+got.returned != total || got.prefetched <= got.returned {
			w.Errorf("got %+v, want ends of prefetched runs, and none of %d left", got, total)
		}
	}, frozen)
}

func TestWatchOutput_findsOnlyPools(t *testing.T) {
	t.Parallel()
	withPool(t, func(w *world) {
		leave := func(context.Context, *cluster.Parent[cluster.None, job.Output, cluster.None], cluster.None) error {
			return nil
		}
		for id, want := range map[identity.UUID]error{w.actor.ID().UUID: nil, identity.New(): cluster.ErrNotFound} {
			if _, err := job.WatchOutput.Open(w.as("alice"), w.service(), id, leave); !errors.Is(err, want) {
				w.Errorf("got %v, want %v", err, want)
			}
		}
	})
}
