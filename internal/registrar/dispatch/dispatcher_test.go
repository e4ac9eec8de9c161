package dispatch

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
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
		found, err := c.Ask(w.Context(), start(withKey(1, 1), looksUp))
		if err != nil || found.Run == nil || found.Run.ID != got.Run.ID {
			w.Errorf("the key is held by %+v, %v; want run %v", found.Run, err, got.Run.ID)
		}
		w.noMoreKeys = true
		if refused, err := c.Ask(w.Context(), start(withKey(2, 1))); err == nil || refused.Refusal != queue.NoRoomForKey {
			w.Errorf("without room for keys: %v", err)
		}
	})
}

// A leadFunc is a store whose terms a test decides.
type leadFunc func(context.Context) (LeaderTerm, error)

func (f leadFunc) Lead(ctx context.Context) (LeaderTerm, error) { return f(ctx) }

func TestDispatcher_answersOnlyDuringATerm(t *testing.T) {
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
			if leads := d.IsLeader(); leads != want || (err == nil) != want {
				w.Errorf("with a term: %v; it leads: %v, and a ping gets the error %v", want, leads, err)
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

// answerToMessage passes r to a dispatcher as the bus would, and returns the answer.
func (w *world) answerToMessage(r queue.Request) (a queue.Answer) {
	w.Helper()
	delete(w.sent, "reply")
	w.deliver(encode(r))
	w.check(queue.Unmarshal(w.sent["reply"], &a))
	return a
}

func TestDispatcher_refusesAMessageThatWouldHoldUpItsRound(t *testing.T) {
	inWorld(t, func(w *world) {
		for what, r := range map[string]queue.Request{
			"a long forecast":       make(queue.Forecast, journal.MaxPage+1),
			"too many waiters":      make(queue.Waiters, journal.MaxPage+1),
			"too many starts":       &queue.Adds{All: slices.Repeat(addsOf(false, start()).All, queue.MaxAdds+1)},
			"a message of no start": addsOf(true),
		} {
			if got := w.answerToMessage(r); got.Refusal != queue.Invalid || w.commits != 0 {
				w.Errorf("%s gets the refusal %d after %d commits, want it invalid at once", what, got.Refusal, w.commits)
			}
		}
	})
}

func TestInbox_dropsRequestsWhileItsBytesAreUsedUp(t *testing.T) {
	t.Parallel()
	in := &inbox{calls: make(chan *call, 3)}
	for _, when := range []string{"at first", "after a round"} {
		for range cap(in.calls) {
			in.put(&call{size: maxCallBytes / 2})
		}
		if got := len(in.calls); got != 2 {
			t.Fatalf("%s, %d requests wait, want 2", when, got)
		}
		in.gather(<-in.calls)
	}
}

func TestInbox_countsTheReadsOfAWatchAsCalls(t *testing.T) {
	t.Parallel()
	in := &inbox{calls: make(chan *call, roundCalls)}
	for range cap(in.calls) {
		in.put(&call{request: &queue.Watch{Add: make([]queue.Watched, queue.MaxWatched)}})
	}
	if got := len(in.gather(<-in.calls)) * queue.MaxWatched; got > roundCalls+queue.MaxWatched {
		t.Errorf("a round reads %d runs", got)
	}
}

// A termWithBodiesOnly fails the reads without bodies, such as those of the search for a chain.
type termWithBodiesOnly struct{ *memoryStore }

func (t termWithBodiesOnly) Get(ctx context.Context, ids []identity.UUID, whole bool) ([]*store.Entry, error) {
	if !whole {
		return nil, errors.New("the read has failed")
	}
	return t.memoryStore.Get(ctx, ids, whole)
}

func TestDispatcher_aFailedReadLeavesAllRequestsOfItsRoundUnanswered(t *testing.T) {
	inWorld(t, func(w *world) {
		first, second := w.add(), w.add()
		w.queueState.round.store = termWithBodiesOnly{&w.memoryStore}
		if got := w.round(cancelsChain(first), cancelsChain(second)); got[0] != nil || got[1] != nil {
			w.Errorf("the answers are %+v and %+v, want none", got[0], got[1])
		}
		w.is(journal.RunQueued, first, second)
	})
}
