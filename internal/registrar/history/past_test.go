package history

import (
	"log/slog"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/transport"
)

// A served is a store with a dispatcher.
type served struct {
	subject
	client *queue.Client
	close  func()
}

func (s subject) serve() served {
	bus := transport.NewMemory().Attach()
	s.Cleanup(func() { bus.Close() })
	d := sure[*dispatch.Dispatcher](s.T)(dispatch.Start(dispatch.Config{
		Store: s.Store, Past: past{s.Store}, Bus: bus, Logger: slog.New(slog.DiscardHandler), QueueFor: []string{"farm"},
		Actors: func(func(identity.ActorID) bool) []identity.ActorID { return nil },
		Nodes:  func() (map[identity.NodeID]bool, error) { return nil, nil },
		Takers: func() map[identity.NodeID]bool { return nil },
		Room:   func() (int64, bool) { return 1 << 40, true },
	}))
	return served{s, &queue.Client{Bus: bus}, d.Close}
}

// startOf returns the start of r, as a new run of alice.
func startOf(r journal.Run, p *queue.Plan) *queue.Add {
	r.ID, r.Since = identity.New(), time.Now()
	r.By, r.Actor.Name = "alice", "farm"
	return &queue.Add{Record: journal.RunRecord{Run: r}, Waiting: queue.Waiting{Endpoint: "job", Plan: p}, Checked: true}
}

func (s served) ask(r queue.Request) queue.Answer {
	s.Helper()
	return sure[queue.Answer](s.T)(s.client.Ask(s.Context(), r))
}

// endedAs returns the entry of r as a new run of alice that is over.
func endedAs(state string, r journal.Run) *store.Entry {
	r.State = state
	return &store.Entry{Record: &startOf(r, nil).Record, Source: store.FromReport}
}

func TestTree_reachesAnyDepthFromAnyRun(t *testing.T) {
	eachStore(t, func(sub subject) {
		var chain []*store.Entry
		var above journal.Lineage
		for range 3 * journal.LineageEnd {
			e := endedAs(journal.RunOK, journal.Run{Ancestors: above})
			chain, above = append(chain, e), above.With(e.ID(), identity.New()) // A call is between the runs.
		}
		sub.write(chain...)
		s, middle := sub.serve(), chain[journal.LineageEnd].ID()
		defer s.close()
		s.ask(startOf(journal.Run{Parent: chain[len(chain)-1].ID()}, nil))
		s.ask(startOf(journal.Run{Parent: chain[journal.LineageEnd-1].ID()}, nil))
		waiter := s.ask(startOf(journal.Run{After: middle}, &queue.Plan{AfterTree: true})).Run.ID
		for root, want := range map[identity.UUID]int{chain[0].ID(): len(chain) + 2, middle: 2*journal.LineageEnd + 1} {
			got, _, err := past{s.Store}.runs(s.Context(), journal.RunQuery{Tree: root, Limit: 100}, nodeSnapshot{})
			if err != nil || len(got) != want {
				s.Errorf("the tree lists %d runs, want %d; error %v", len(got), want, err)
			}
		}
		state, n, err := s.client.Tree(s.Context(), queue.Tree{Root: middle, Cancel: &queue.Cancel{ID: identity.New(), By: identity.ActorID{Name: "carol", UUID: identity.New()}}})
		if err != nil || n != 1 || state.Descendants != 0 {
			s.Fatalf("the cancel has ended %d runs, want 1; it leaves %+v, %v", n, state, err)
		}
		testkit.Eventually(s.T, "the end of the waiting run", func() bool { return s.whole(waiter).Record.Run.Canceller.Name == "carol" })
	})
}

func TestTree_endsByItsCancelAlthoughARunHasFailed(t *testing.T) {
	eachStore(t, func(sub subject) {
		root := endedAs(journal.RunFailed, journal.Run{})
		sub.write(root)
		s := sub.serve()
		defer s.close()
		s.ask(startOf(journal.Run{Parent: root.ID()}, nil))
		waiter := s.ask(startOf(journal.Run{After: root.ID()}, &queue.Plan{AfterTree: true})).Run.ID
		carol := identity.ActorID{Name: "carol", UUID: identity.New()}
		s.ask(&queue.Tree{Root: root.ID(), Cancel: &queue.Cancel{ID: identity.New(), By: carol}})
		testkit.Eventually(s.T, "the end of the waiting run", func() bool { return !s.whole(waiter).IsOpen() })
		if r := s.whole(waiter).Record.Run; r.Canceller != carol {
			s.Errorf("the waiting run is %s, want the cancel of carol", r.Verdict())
		}
	})
}

func TestTree_reachesRunsBelowManyNestedCalls(t *testing.T) {
	eachStore(t, func(sub subject) {
		s := sub.serve()
		defer s.close()
		var chain []identity.UUID
		var callers journal.Lineage
		for range 6 {
			id := s.ask(startOf(journal.Run{Ancestors: callers}, nil)).Run.ID
			chain, callers = append(chain, id), journal.Lineage("").With(id)
			for range journal.LineageEnd {
				callers = callers.With(identity.New())
			}
		}
		for i, root := range chain {
			if got, want := s.ask(&queue.Tree{Root: root}).Tree.Descendants, len(chain)-1-i; got != want {
				s.Errorf("run %d has %d descendants, want %d", i, got, want)
			}
		}
	})
}

func TestBatchEnd_needsASuccessOfEachJob(t *testing.T) {
	eachStore(t, func(sub subject) {
		s, batch := sub.serve(), identity.New()
		defer s.close()
		is := func(want string) {
			s.Helper()
			end, err := past{s.Store}.BatchEnd(s.Context(), batch, "alice")
			if err != nil || (end == nil) != (want == "") || end != nil && end.State != want {
				s.Fatalf("the batch has ended as %+v, %v; want %q", end, err, want)
			}
		}
		foreign := endedAs(journal.RunFailed, journal.Run{Batch: batch})
		foreign.Record.Run.By = "bob"
		s.write(foreign)
		for _, id := range []identity.UUID{batch, foreign.ID(), identity.New()} {
			if _, err := s.client.Ask(s.Context(), startOf(journal.Run{After: id}, new(queue.Plan))); !queue.IsRefused(err, queue.Invalid) {
				s.Errorf("a start after foreign or unknown work gets %v", err)
			}
		}
		failed := endedAs(journal.RunFailed, journal.Run{Batch: batch})
		s.write(failed)
		is(journal.RunFailed)
		s.write(endedAs(journal.RunOK, journal.Run{Batch: batch, Repeats: failed.ID()}))
		is(journal.RunOK)
		s.ask(&queue.Size{Batch: batch, Owner: "alice", Jobs: 2, Stopped: true})
		is(journal.RunLost)
		last := s.ask(startOf(journal.Run{Batch: batch}, nil)).Run.ID
		waiter := s.ask(startOf(journal.Run{After: batch}, new(queue.Plan))).Run.ID
		is("")
		s.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Run: last}})
		testkit.Eventually(s.T, "the end of the waiting run", func() bool { return !s.whole(waiter).IsOpen() })
	})
}

func TestGone_leavesRetriesToTheDispatcher(t *testing.T) {
	t.Parallel()
	inWorld(t, func(w *world) {
		k, s := w.node("work"), served{subject: subject{T: w.T}, client: w.client()}
		retried := s.ask(startOf(journal.Run{}, &queue.Plan{Retries: new(1), RetryOn: runopt.OnLost})).Run.ID
		plain := s.ask(startOf(journal.Run{}, nil)).Run.ID
		want := queue.Want{Subqueue: queue.Subqueue{Actor: "farm", Owner: "alice"}, Workers: 2, Endpoints: []string{"job"}}
		s.ask(&queue.Exchange{Node: k.id, Wants: []queue.Want{want}})
		k.kill()
		w.check(w.succeed(k))
		if a, b := w.runAt("r0", retried), w.runAt("r0", plain); a.State != journal.RunQueued || a.Attempt != 2 || b.State != journal.RunLost {
			w.Errorf("the runs are %+v and %+v, want a second attempt and a loss", a, b)
		}
		if first, _ := w.named("r0").Record(queue.AttemptID(retried, 1)); first == nil || first.Run.State != journal.RunLost {
			w.Errorf("the record of the first attempt is %+v", first)
		}
	})
}
