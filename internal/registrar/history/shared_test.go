package history

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/postgres"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
	"github.com/tandem-actors/tandem/internal/testkit/pgtest"
	"github.com/tandem-actors/tandem/journal"
	"github.com/tandem-actors/tandem/transport"
)

func newWorld(t *testing.T, size int) *world {
	return &world{T: t, memory: transport.NewMemory(), registrars: make(map[string]*registrar), size: size, nodes: make(map[identity.NodeID]bool)}
}

// useDatabase gives the registrars that start from now on the database at url.
func (w *world) useDatabase(url string) {
	w.configure = func(cfg *Config) {
		cfg.Database = openDatabase(w.T, url, postgres.Config{Name: cfg.Self.Name, ID: cfg.Self.ID})
	}
}

// withEachStore runs test with three registrars that have files, in virtual time, and with three that share a database.
func withEachStore(t *testing.T, test func(w *world, r []*registrar)) {
	t.Parallel()
	start := func(w *world) (all []*registrar) {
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
			w.pass(2 * time.Second)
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

func (w *world) read(term dispatch.Term, e *store.Entry, whole bool) *store.Entry {
	w.Helper()
	found, err := term.Get(w.Context(), []identity.UUID{e.ID()}, whole)
	w.check(err)
	return found[0]
}

func TestTerm_hasWhatEarlierTermsHaveCommitted(t *testing.T) {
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
		first := w.lead(r[0])
		w.check(first.Commit(w.Context(), entries(waiting, assigned, ended, part, pool, released), nil))
		w.check(first.Commit(w.Context(), entries(end, &store.Entry{Note: released.Note, Released: true}), entries(moved(assigned, "b"))))
		if got := nodeOf(w.read(first, assigned, false)); got != "b" {
			w.Errorf("its own term finds the run at %q, want b", got)
		}
		first.Close()
		r[0].stop()

		second := w.lead(r[1])
		defer second.Close()
		open := w.opened(second)
		if len(open) != 4 || nodeOf(open[assigned.ID()]) != "b" || !open[waiting.ID()].IsWaiting() || open[waiting.ID()].Record.Args != nil {
			w.Fatalf("the next term opens %v", open)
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

func TestTerm_undoesNoLaterEntry(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		term := w.lead(r[0])
		defer term.Close()
		lost, taken := waitingRun(), moved(waitingRun(), "a")
		verdict := lost.Record.Run
		verdict.State = journal.RunLost
		w.check(term.Commit(w.Context(), entries(partial(verdict, store.Declared), taken), nil))
		usurper := moved(taken, "b") // Only a further move lets another node speak for a run.
		usurper.Record.Run.Moves, usurper.Record.Run.State = taken.Record.Run.Moves, journal.RunOK
		w.check(term.Commit(w.Context(), entries(usurper), entries(moved(lost, "a"))))
		if state, node := w.read(term, lost, false).Record.Run.State, nodeOf(w.read(term, taken, false)); state != journal.RunLost || node != "a" {
			w.Errorf("one run is %s and the other at %s, want lost and a", state, node)
		}
	})
}

// Each registrar moves one run some times, in as many terms as that takes.
func TestTerm_losesNoDecisionAmongRivals(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		run := waitingRun()
		var mu sync.Mutex // Guards moves.
		var moves []int
		var rivals sync.WaitGroup
		for _, rival := range r {
			rivals.Go(func() {
				for made := 0; made < 10; {
					term, err := rival.queueStore().Lead(w.Context())
					if err != nil {
						return
					}
					for err = term.Commit(w.Context(), entries(run), nil); err == nil && made < 10; {
						var found []*store.Entry
						if found, err = term.Get(w.Context(), []identity.UUID{run.ID()}, true); err != nil {
							break
						}
						next := moved(found[0], rival.cfg.Self.Name)
						if err = term.Commit(w.Context(), nil, entries(next)); err == nil {
							mu.Lock()
							made, moves = made+1, append(moves, next.Record.Run.Moves)
							mu.Unlock()
						}
					}
					term.Close()
				}
			})
		}
		rivals.Wait()
		slices.Sort(moves)
		if len(slices.Compact(slices.Clone(moves))) != 30 {
			w.Errorf("the committed moves are %v, want 30 different ones", moves)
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
		r[0].cfg.Actors = func(func(identity.ActorID) bool) []identity.ActorID { return []identity.ActorID{actor} }
		w.check(r[0].serveQueue())
		client := &queue.Client{Bus: k.bus}
		awaitHeld := func(n int) {
			testkit.Eventually(w, fmt.Sprint(n, " runs are on hold"), func() bool {
				status, err := client.Status(w.Context())
				return err == nil && len(status.Queues) == 1 && status.Queues[0].Held == n
			})
		}
		want := queue.Want{Line: queue.Line{Actor: actor.Name, Owner: "alice"}, Actor: actor, Workers: 2, Endpoints: []string{""}}
		take := func() (a queue.Answer) {
			testkit.Retry(w, func() (err error) {
				a, err = client.Try(w.Context(), queue.Request{Exchange: &queue.Exchange{Node: k.id, Wants: []queue.Want{want}}})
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
		k.Report(journal.RunRecord{Run: end})
		awaitHeld(1)
		testkit.Retry(w, func() error { _, err := client.Release(w.Context(), queue.Selection{}); return err })
		if got := take().Assigned; len(got) != 1 || got[0].Run.ID != waits.ID() {
			w.Errorf("after the release it gets %+v", got)
		}
	})
}

func TestLongClaimKey_hasOneWinnerUntilThatReleasesIt(t *testing.T) {
	testkit.LongOrRace(t)
	withEachStore(t, func(w *world, _ []*registrar) {
		gateways := []*keeper{w.node("g0"), w.node("g1"), w.node("g2")}
		for key := range byte(5) {
			var winners atomic.Int32
			var claiming sync.WaitGroup
			for _, g := range gateways {
				claiming.Go(func() {
					if _, won, _ := w.claim(g, key+1); won {
						winners.Add(1)
					}
				})
			}
			claiming.Wait()
			if winners.Load() > 1 {
				w.Errorf("%d claims of a key have won", winners.Load())
			}
		}
		for range 2 {
			var holder journal.Claim
			testkit.Eventually(w, "a free key is won", func() (won bool) {
				holder, won, _ = w.claim(gateways[0], 99)
				return won
			})
			if _, won, _ := w.claim(gateways[1], 99); won {
				w.Fatal("a key is won twice")
			}
			gateways[0].ReleaseKey(holder)
		}
	})
}

func TestKeepCancels_reachTheNodeWithEachStore(t *testing.T) {
	withEachStore(t, func(w *world, _ []*registrar) {
		k, gateway := w.node("worker"), w.node("gateway")
		cancel := journal.KeptCancel{ID: identity.New(), Node: k.id, Run: identity.New()}
		testkit.Retry(w, func() error { return gateway.KeepCancels(w.Context(), []journal.KeptCancel{cancel}) })
		testkit.Retry(w, func() error { return k.Confirm(w.Context()) })
		if got := k.taken(); !slices.Contains(got, cancel) {
			w.Errorf("after its receipt the node has %v, want %v", got, cancel)
		}
	})
}

func TestLongDeaths_areFoundWithEachStore(t *testing.T) {
	testkit.Long(t)
	withEachStore(t, func(w *world, r []*registrar) {
		k, reader := w.node("worker"), w.node("reader")
		running, ended := k.run(journal.RunRunning), k.run(journal.RunOK)
		w.check(k.AwaitReports(w.Context()))
		k.kill()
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
