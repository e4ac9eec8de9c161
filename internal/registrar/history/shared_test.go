package history

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/stored/records"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/transport"
)

func newWorld(t *testing.T, size int) *world {
	return &world{T: t, memory: transport.NewMemory(), registrars: make(map[string]*registrar), size: size, hasQueue: true, nodes: make(map[identity.NodeID]bool)}
}

// useDatabase gives the registrars that start from now on the database at url.
func (w *world) useDatabase(url string) {
	w.configure = func(cfg *Config) {
		cfg.Database = openDatabase(w.T, url, postgres.Config{Name: cfg.Self.Name, ID: cfg.Self.ID})
	}
}

// withEachStore runs test with three registrars that have files, in virtual time, and with three that share a database.
// Their dispatchers are not started.
func withEachStore(t *testing.T, test func(w *world, r []*registrar)) {
	t.Parallel()
	start := func(w *world) (all []*registrar) {
		w.hasQueue = false
		for i := range w.size {
			all = append(all, w.registrar(fmt.Sprint("r", i), w.TempDir()))
		}
		return all
	}
	t.Run("file", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 3)
			all := start(w)
			w.pass(5 * time.Second)
			test(w, all)
		})
	})
	t.Run("database", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t, 3)
		w.useDatabase(pgtest.URL(t))
		test(w, start(w))
	})
}

func (w *world) read(leaderTerm dispatch.LeaderTerm, e *store.Entry, whole bool) *store.Entry {
	w.Helper()
	found, err := leaderTerm.Get(w.Context(), []identity.UUID{e.ID()}, whole)
	w.check(err)
	return found[0]
}

func TestLeaderTerm_hasWhatEarlierLeaderTermsHaveCommitted(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		note := func(kind store.NoteKind) *store.Entry {
			return &store.Entry{Note: &store.Note{ID: identity.New(), Kind: kind, Data: []byte("data")}}
		}
		waiting := waitingRun()
		assigned := waitingRun()
		ended := waitingRun()
		part := note(store.NotePart)
		pool := note(store.NotePool)
		released := note(store.NoteBatch)
		waiting.Record.Args = []byte("1")
		end := moved(ended, "a")
		end.Record.Run.State = journal.RunOK
		first := w.lead(r)
		w.check(first.Commit(w.Context(), entries(waiting, assigned, ended, part, pool, released)))
		w.check(first.Commit(w.Context(), entries(end, &store.Entry{Note: released.Note, Released: true}, moved(assigned, "b"))))
		if got := nodeOf(w.read(first, assigned, false)); got != "b" {
			w.Errorf("its own tenure finds the run at %q, want b", got)
		}
		first.Close()
		r[0].stop()

		second := w.lead(r[1:])
		defer second.Close()
		open := w.opened(second)
		if len(open) != 4 || nodeOf(open[assigned.ID()]) != "b" || !open[waiting.ID()].IsWaiting() || open[waiting.ID()].Record.Args != nil {
			w.Fatalf("the next tenure opens %v", open)
		}
		if open[part.ID()].Note.Data != nil || open[pool.ID()].Note.Data == nil || string(w.read(second, part, false).Note.Data) != "data" {
			w.Errorf("it has the notes %+v and %+v", open[part.ID()].Note, open[pool.ID()].Note)
		}
		if e := w.read(second, waiting, true); string(e.Record.Args) != "1" || string(e.Waiting.Request) != "secret" {
			w.Errorf("the waiting run is %+v", e)
		}
		if w.read(second, ended, true).Waiting != nil || w.read(second, released, true).Note.Data != nil || w.read(second, waitingRun(), true) != nil {
			w.Error("it has a request or data that nobody needs")
		}
		testkit.Eventually(w, "another registrar lists the end", func() bool { return stateAt(r[2], ended.ID()) == journal.RunOK })
	})
}

func TestLeaderTerm_undoesNoLaterEntry(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		leaderTerm := w.lead(r)
		defer leaderTerm.Close()
		lost, taken := waitingRun(), moved(waitingRun(), "a")
		verdict := lost.Record.Run
		verdict.State = journal.RunLost
		w.check(leaderTerm.Commit(w.Context(), entries(partialEntry(verdict, store.Declared), taken)))
		usurper := moved(taken, "b") // Only a further move lets another node speak for a run.
		usurper.Record.Run.Moves, usurper.Record.Run.State = taken.Record.Run.Moves, journal.RunOK
		w.check(leaderTerm.Commit(w.Context(), entries(usurper, moved(lost, "a"))))
		if state, node := w.read(leaderTerm, lost, false).Record.Run.State, nodeOf(w.read(leaderTerm, taken, false)); state != journal.RunLost || node != "a" {
			w.Errorf("one run is %s and the other at %s, want lost and a", state, node)
		}
	})
}

func TestLeaderTerm_S24_replacesAVerdictOnlyByAnEnd(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		leaderTerm := w.lead(r)
		defer leaderTerm.Close()
		given := moved(waitingRun(), "a")
		w.check(leaderTerm.Commit(w.Context(), entries(given)))
		returned, ended := given.Record.Run, given.Record.Run
		returned.Moves += queue.ReturnVersionStep
		ended.State, ended.Moves = journal.RunOK, ended.Moves+queue.ReportVersionStep
		want := []string{journal.RunLost, journal.RunLost, journal.RunOK}
		for i, e := range entries(given.Lose(time.Now(), "is silent"), reportOf(returned), reportOf(ended)) {
			w.check(leaderTerm.Commit(w.Context(), entries(e)))
			if got := w.read(leaderTerm, given, false).State(); got != want[i] {
				w.Errorf("after step %d, the run is %s, want %s", i, got, want[i])
			}
		}
	})
}

func TestLeaderTerm_losesNoDecisionAmongRivals(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		run := waitingRun()
		for moves := range 3 {
			leaderTerm := w.lead(r)
			w.check(leaderTerm.Commit(w.Context(), entries(run)))
			last := w.read(leaderTerm, run, true)
			if got := last.Record.Run.Moves; got != moves {
				w.Errorf("a tenure finds move %d, want %d", got, moves)
			}
			w.check(leaderTerm.Commit(w.Context(), entries(moved(last, "a"))))
			leaderTerm.Close()
			r[0] = w.registrar(r[0].cfg.Self.Name, r[0].cfg.Store.Dir)
		}
	})
}

func TestQueue_givesOutNoRestoredRunBeforeItsRelease(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		k := w.node("worker")
		ran := waitingRun().Held()
		waits := waitingRun().Held()
		actor := identity.ActorID{Name: "pool", UUID: identity.New(), Node: k.id}
		ran.Record.Run.Actor.Name, waits.Record.Run.Actor.Name = actor.Name, actor.Name
		w.check(r[0].entries.Write(w.Context(), entries(ran, waits)))
		w.serveQueue(r, actor)
		client := &queue.Client{Bus: k.bus}
		awaitHeld := func(n int) {
			testkit.Eventually(w, fmt.Sprint(n, " runs are on hold"), func() bool {
				status, err := client.Status(w.Context())
				return err == nil && len(status.Queues) == 1 && status.Queues[0].Held == n
			})
		}
		want := queue.Want{Subqueue: queue.Subqueue{Actor: actor.Name, Owner: "alice"}, Actor: actor, Workers: 2, Endpoints: []string{""}}
		take := func() (a queue.Answer) {
			testkit.Retry(w, func() (err error) {
				a, err = client.Try(w.Context(), &queue.Exchange{Node: k.id, Wants: []queue.Want{want}})
				return err
			})
			return a
		}
		awaitHeld(2)
		if len(take().Assigned) > 0 {
			w.Error("a node gets a run that is on hold")
		}
		end := ran.Record.Run // Its node still knows that it has run.
		end.Node = k.id
		end.Moves = 1
		end.State = journal.RunOK
		k.report(journal.RunRecord{Run: end})
		awaitHeld(1)
		testkit.Retry(w, func() error { _, err := client.Release(w.Context(), queue.Selection{}); return err })
		if got := take().Assigned; len(got) != 1 || got[0].Run.ID != waits.ID() {
			w.Errorf("after the release it gets %+v", got)
		}
	})
}

func TestLongKey_W2_hasOneRunUntilThatIsReturned(t *testing.T) {
	testkit.LongOrRace(t)
	withEachStore(t, func(w *world, r []*registrar) {
		w.serveQueue(r)
		gateways := []*keeper{w.node("g0"), w.node("g1"), w.node("g2")}
		for key := range byte(5) {
			var winners atomic.Int32
			var claiming sync.WaitGroup
			for _, g := range gateways {
				claiming.Go(func() {
					if _, err := g.start(key + 1); err == nil {
						winners.Add(1)
					}
				})
			}
			claiming.Wait()
			if winners.Load() > 1 {
				w.Errorf("%d starts with one key have won", winners.Load())
			}
		}
		for range 2 {
			var holder journal.Run
			testkit.Retry(w, func() (err error) {
				holder, err = gateways[0].start(99)
				return err
			})
			if _, err := gateways[1].start(99); err == nil {
				w.Fatal("a key is won twice")
			}
			gateways[0].giveBack(holder)
		}
	})
}

func TestKeptCancel_W11_movesIntoItsRunWithEachStore(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		k := w.node("worker")
		run, other := k.keep(journal.Run{ID: identity.New(), State: journal.RunRunning}), k.keep(journal.Run{ID: identity.New(), State: journal.RunRunning})
		kept := &records.KeptCancel{Cancel: queue.Cancel{ID: identity.New(), Run: run.ID, Reason: "mistake"}, Node: k.id}
		w.check(r[0].entries.Write(w.Context(), entries(reportOf(run), reportOf(other), &store.Entry{KeptCancel: kept})))
		w.serveQueue(r)
		testkit.Eventually(w, "the node gets the cancel", func() bool { return slices.Contains(k.taken(), kept.Cancel) })
		found, err := r[1].entries.Get(w.Context(), []identity.UUID{run.ID, other.ID, kept.ID}, false)
		w.check(err)
		if c := found[0].Cancel; c == nil || *c != kept.Cancel || found[1].Cancel != nil || !found[2].Released {
			w.Errorf("the runs have the cancels %+v and %+v; the kept one is released: %v", c, found[1].Cancel, found[2].Released)
		}
	})
}

func TestLongDeclareDead_worksWithEachStore(t *testing.T) {
	testkit.Long(t)
	withEachStore(t, func(w *world, r []*registrar) {
		w.serveQueue(r)
		k, reader := w.node("worker"), w.node("reader")
		running, ended := k.run(journal.RunRunning), k.run(journal.RunOK)
		k.kill()
		testkit.Retry(w, func() error { _, _, err := r[0].DeclareDead("worker", "bob", "gone"); return err })
		testkit.Eventually(w, "the run is lost", func() bool { return stateAt(r[1], running) == journal.RunLost })
		testkit.Retry(w, func() error {
			record, err := reader.FindRecord(w.Context(), ended)
			if err == nil && string(record.Result) != "42" {
				w.Fatalf("the other run has the record %+v", record)
			}
			return err
		})
	})
}

func waitingRun() *store.Entry {
	id, now := identity.New(), store.FirstID(time.Now())
	copy(id[:6], now[:]) // New ids are never older than those of other bubbles.
	run := journal.Run{ID: id, By: "alice", State: journal.RunQueued, Since: time.Now(), Stored: true}
	return &store.Entry{Record: &journal.RunRecord{Run: run}, Source: store.FromReport, Waiting: &queue.Waiting{Request: []byte("secret")}}
}

// moved returns the next version of the run e, which is at a node with that name.
func moved(e *store.Entry, node string) *store.Entry {
	next, r := *e, *e.Record
	next.Record = &r
	r.Run.Node = identity.NodeID{Name: node, UUID: identity.New()}
	r.Run.Moves++
	return &next
}

func entries(all ...*store.Entry) []*store.Entry { return all }

func idsOf(all []*store.Entry) (ids []identity.UUID) {
	for _, e := range all {
		ids = append(ids, e.ID())
	}
	return ids
}

// partialEntry returns the entry for a run of which only the state is known.
func partialEntry(r journal.Run, source store.Source) *store.Entry {
	return &store.Entry{Record: &journal.RunRecord{Run: r, Partial: true, NoArgs: true}, Source: source}
}

// opened returns what Open yields.
func (w *world) opened(leaderTerm dispatch.LeaderTerm) map[identity.UUID]*store.Entry {
	w.Helper()
	all := make(map[identity.UUID]*store.Entry)
	w.check(leaderTerm.Open(w.Context(), func(e *store.Entry) {
		if all[e.ID()] != nil {
			w.Errorf("Open yields %v twice", e.ID())
		}
		all[e.ID()] = e
	}))
	return all
}

// nodeOf returns the name of the node of e, "none" if there is no such run, or "held" for a waiting one on hold.
func nodeOf(e *store.Entry) string {
	switch {
	case e == nil:
		return "none"
	case e.Restored:
		return "held"
	}
	return e.Record.Run.Node.Name
}

// lead returns a leader term, and moves its registrar to the start of r.
func (w *world) lead(r []*registrar) (leaderTerm dispatch.LeaderTerm) {
	ctx, stop := context.WithTimeout(w.Context(), testkit.Timeout)
	defer stop()
	var standing sync.WaitGroup
	for i, rival := range slices.Clone(r) {
		standing.Go(func() {
			if won, err := rival.entries.Lead(ctx); err == nil {
				leaderTerm = won
				r[0], r[i] = r[i], r[0]
				stop()
			}
		})
	}
	standing.Wait()
	if leaderTerm == nil {
		w.Fatal("no registrar gets a tenure")
	}
	return leaderTerm
}

// serveQueue starts the dispatchers of r, for these actors.
func (w *world) serveQueue(r []*registrar, actors ...identity.ActorID) {
	for _, r := range r {
		r.cfg.Actors = func(func(identity.ActorID) bool) []identity.ActorID { return actors }
		w.check(r.serveQueue())
	}
}
