package manager

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// offerReminder offers the manager a run for the entity of a kind on another node.
func (w *world) offerReminder(serve func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error)) (d *dispatcher, offer func()) {
	w.cluster.Start(cluster.Config{Name: "host", Kinds: []cluster.Kind{{Name: "cart", Serve: serve, Allow: cluster.AllowAll}}})
	host, err := w.far.Find(w.Context(), "kind:cart")
	w.must(err)
	d = w.queueSpec(job.Spec{Endpoint: "nap", Arg: []byte("1")}, func(d *dispatcher) { d.run.Actor.Name = "entity:cart:a" })
	offer = func() {
		subqueue := queue.Subqueue{Actor: "entity:cart", Owner: "alice"}
		w.notify(queue.Notice{Offers: []queue.Offer{{Subqueue: subqueue, Runs: 1, Endpoints: []string{"nap"}, Actor: host.ID()}}})
	}
	offer()
	return d, offer
}

func TestEntity_doesItsQueuedRunOnceAndUnderALease(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		var begun atomic.Int64
		d, _ := w.offerReminder(func(context.Context, *cluster.Nursery) ([]cluster.Endpoint, error) {
			return []cluster.Endpoint{napper(&begun)}, nil
		})
		_, ended := d.heard()
		if len(ended) != 1 || begun.Load() != 1 {
			w.Fatalf("after %d begins, the ends are %+v", begun.Load(), ended)
		}
		if run := ended[0].Run; run.State != journal.RunOK || run.Actor.Name != "entity:cart:a" || run.LostAfter != runopt.DefaultLostAfter {
			w.Errorf("the run ends as %+v", run)
		}
	})
}

// A lineCounter counts the lines of a log.
type lineCounter struct{ atomic.Int64 }

func (c *lineCounter) Write(line []byte) (int, error) {
	c.Add(1)
	return len(line), nil
}

// install lets c count the warnings of m.
func (c *lineCounter) install(m *Manager) {
	m.log = slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func neverStarts(ctx context.Context, _ *cluster.Nursery) ([]cluster.Endpoint, error) {
	return nil, pause(ctx, time.Hour)
}

func TestEntity_thatDoesNotStartReturnsItsRunsWithOneWarning(t *testing.T) {
	t.Parallel()
	var warnings lineCounter
	inWorld(t, Limits{Runs: 1}, func(w *world) { // A full node does not wait for long.
		d, offer := w.offerReminder(neverStarts)
		d.heard()
		d.change(func() { d.run.ID, d.isAssigned = identity.New(), false })
		offer()
		if returned, ended := d.heard(); len(returned) != 2 || len(ended) > 0 || warnings.Load() != 1 {
			w.Errorf("the node returns %v, ends %+v, and warns %d times", returned, ended, warnings.Load())
		}
	}, warnings.install)
}

func TestEntity_isNotBlamedForTheCancelOfItsRun(t *testing.T) {
	t.Parallel()
	var warnings lineCounter
	inWorld(t, Limits{}, func(w *world) {
		d, _ := w.offerReminder(neverStarts)
		d.heard()
		w.notify(queue.Notice{Cancels: []queue.Cancel{{Run: d.run.ID}}})
		if _, ended := d.heard(); len(ended) != 1 || ended[0].Run.State != journal.RunCanceled || warnings.Load() > 0 {
			w.Errorf("the node ends %+v, and warns %d times", ended, warnings.Load())
		}
	}, warnings.install)
}

// The node remembers where the entity ran, but only a live one can say that its endpoint takes input.
func TestEntity_thatHasEndedStartsAgainAndGetsTheInputOfItsNextRun(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		started := make(chan *cluster.Nursery, 2)
		d, offer := w.offerReminder(func(_ context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
			started <- own
			return []cluster.Endpoint{task("nap", func(ctx context.Context, c *counter, n int) (int, error) {
				for range c.All(ctx) { // It ends with its input.
				}
				return n, nil
			})}, nil
		})
		for i := range 2 {
			time.Sleep(2 * time.Second)
			isTaken, err := runs.SendToRun.Call(w.Context(), w.service(), runs.InputRequest{ID: d.run.ID, Input: job.Input{End: true}})
			w.must(err)
			if _, ended := d.heard(); !isTaken || len(ended) != i+1 {
				w.Fatalf("run %d takes its input: %t; the ends are %+v", i, isTaken, ended)
			}
			(<-started).Cancel(nil)
			time.Sleep(time.Second)
			if i == 0 {
				d.change(func() { d.run.ID, d.isAssigned = identity.New(), false })
				offer()
			}
		}
	})
}

// The report of a begin may come after the refusal of the call, while the run looks for the successor of its entity.
func TestEntity_runStaysQueuedAfterALateReportOfItsBegin(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		d, _ := w.offerReminder(neverStarts)
		time.Sleep(2 * time.Second)
		r, err := w.manager.find(d.run.ID)
		w.must(err)
		f := &follower{m: w.manager, r: r, spec: new(job.Spec)}
		f.stop()
		f.Begun()
		time.Sleep(2 * refusalTimeout)
		if run := w.manager.snapshot(r); run.State != journal.RunQueued {
			w.Errorf("the run is %s", run.Verdict())
		}
	})
}
