package dispatch

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

// serve starts a dispatcher on the store of w, and returns its client.
func (w *world) serve() *queue.Client {
	_, c := w.startDispatcher()
	return c
}

func (w *world) startDispatcher() (*Dispatcher, *queue.Client) {
	bus := transport.NewMemory().Attach()
	w.Cleanup(func() { bus.Close() })
	w.cfg.Bus = bus
	d, err := Start(w.cfg)
	w.check(err)
	w.Cleanup(d.Close)
	synctest.Wait()
	return d, &queue.Client{Bus: bus}
}

func TestSample_leavesTheStoreAlone(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.serve()
		if got, err := c.Glance(w.Context()); err != nil || len(got.Queues) != 1 || w.commits != 0 {
			w.Errorf("a sample: %+v, %v, after %d commits; want one queue, and no commit", got, err, w.commits)
		}
		if _, err := c.Status(w.Context()); err != nil || w.commits != 1 {
			w.Errorf("the status: %v, after %d commits; want one", err, w.commits)
		}
	})
}

func TestStart_Q1_outlastsATerm(t *testing.T) {
	inWorld(t, func(w *world) {
		w.fails = afterWrite
		c := w.serve()
		got, err := c.Ask(w.Context(), start(withKey(1, 1)))
		w.check(err)
		holder, err := c.Claim(w.Context(), *claims(1, identity.New()).Claim)
		if err != nil || holder == nil || holder.Run != got.Run.ID {
			w.Errorf("the key is held by %+v, %v; want run %v", holder, err, got.Run.ID)
		}
		w.noMoreKeys = true
		if _, err := c.Ask(w.Context(), start(withKey(2, 1))); !errors.Is(err, journal.ErrKeyRefused) {
			w.Errorf("without room for keys: %v", err)
		}
	})
}

// A leadFunc is a store whose terms a test decides.
type leadFunc func(context.Context) (LeaderTerm, error)

func (f leadFunc) Lead(ctx context.Context) (LeaderTerm, error) { return f(ctx) }

func TestDispatcher_answersAndTakesSurveysOnlyDuringATerm(t *testing.T) {
	inWorld(t, func(w *world) {
		elected := make(chan struct{})
		w.cfg.Store = leadFunc(func(ctx context.Context) (LeaderTerm, error) {
			select {
			case <-elected:
			case <-ctx.Done():
			}
			return w.Lead(ctx)
		})
		d, c := w.startDispatcher()
		serves := func(want bool) {
			w.Helper()
			_, err := c.Ask(w.Context(), queue.Ping{})
			if isTold := d.Tell(NodeReport{}); isTold != want || (err == nil) != want {
				w.Errorf("with a term: %v; it takes a node report: %v, and a ping gets the error %v", want, isTold, err)
			}
		}
		serves(false)
		close(elected)
		synctest.Wait()
		serves(true)
	})
}

func TestClose_seeksNoFurtherTerm(t *testing.T) {
	inWorld(t, func(w *world) {
		sought := 0
		w.cfg.Store = leadFunc(func(ctx context.Context) (LeaderTerm, error) {
			sought++
			return w.Lead(ctx)
		})
		d, _ := w.startDispatcher()
		d.Close()
		if sought != 1 || d.IsLeader() {
			w.Errorf("it sought %d terms, want 1; it still has one: %v", sought, d.IsLeader())
		}
	})
}

func TestDispatcher_endsAChainOfRunsWithoutWaitingForATimer(t *testing.T) {
	inWorld(t, func(w *world) {
		first := w.add()
		second := w.add(after(first, queue.Plan{}))
		third := w.add(after(second, queue.Plan{}))
		_, err := w.serve().Ask(w.Context(), cancels(first))
		w.check(err)
		synctest.Wait()
		w.is(journal.RunCanceled, second, third)
	})
}

func TestDispatcher_soonOffersWaitingRunsToANewActor(t *testing.T) {
	inWorld(t, func(w *world) {
		a := w.join("a", "job")
		w.add()
		appears := time.Now().Add(time.Millisecond)
		w.cfg.Actors = func(func(identity.ActorID) bool) []identity.ActorID {
			if time.Now().Before(appears) {
				return nil
			}
			return w.actors
		}
		var notices atomic.Int32
		unsubscribe, err := w.serve().Bus.Subscribe(queue.NoticeSubject("", a.Node.UUID), "", func(string, string, []byte) { notices.Add(1) })
		w.check(err)
		defer unsubscribe()
		time.Sleep(offerEvery)
		synctest.Wait()
		if got := notices.Load(); got != 1 {
			w.Errorf("the node gets %d notices within %v, want 1", got, offerEvery)
		}
	})
}
