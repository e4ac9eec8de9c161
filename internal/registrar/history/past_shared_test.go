package history

import (
	"errors"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/testkit"
)

// link stores that the tree of root shares runs.
func (s subject) link(root identity.UUID, runs ...identity.UUID) {
	pages := make(map[int][]byte)
	for i, id := range runs {
		page := 0
		if i >= store.FirstLinks {
			page = store.LinkBucket(id)
		}
		pages[page] = append(pages[page], id[:]...)
	}
	var notes []*store.Entry
	for page, data := range pages {
		notes = append(notes, &store.Entry{Note: &store.Note{ID: store.LinksID(root, "alice", page), Kind: store.NoteSize, Owner: "alice", Data: data}})
	}
	s.write(notes...)
}

// endOfShared returns the outcome of the runs that the tree of root shares.
func (s subject) endOfShared(root identity.UUID) string {
	s.Helper()
	p := past{s.Store}
	end, _, err := p.SharedEnd(s.Context(), sure[*dispatch.Shared](s.T)(p.Shared(s.Context(), root, "alice")))
	return sure[*queue.Outcome](s.T)(end, err).State
}

func TestShared_outlastsTheDispatcherAndMayFormACycle(t *testing.T) {
	eachStore(t, func(sub subject) {
		root := endedAs(journal.RunOK, journal.Run{})
		sub.write(root)
		s := sub.serve()
		asks := func(parent identity.UUID, text string) identity.UUID {
			return s.ask(startOf(journal.Run{Parent: parent, Unique: text}, new(queue.Plan))).Run.ID
		}
		logo, font := asks(identity.UUID{}, "logo"), asks(identity.UUID{}, "font")
		child := asks(font, "child")
		asks(root.ID(), "logo")
		asks(logo, "font")
		asks(child, "logo")
		waiter := s.ask(startOf(journal.Run{After: root.ID()}, &queue.Plan{AfterTree: true})).Run.ID
		s.close()
		s = sub.serve()
		defer s.close()
		for id, want := range map[identity.UUID]int{root.ID(): 3, child: 1} { // The tree of child leaves out its parent.
			listed, _, err := past{s.Store}.runsWithShared(s.Context(), journal.RunQuery{Tree: id, Limit: 10}, nodeSnapshot{})
			open := s.ask(&queue.Tree{Root: id, WithShared: true}).Tree.Descendants
			if err != nil || len(listed) != want+1 || open != want {
				s.Errorf("the tree lists %d runs and waits for %d, want its root and %d; error %v", len(listed), open, want, err)
			}
		}
		for _, id := range []identity.UUID{logo, font, child} {
			s.ask(queue.CancelRuns{Cancel: &queue.Cancel{ID: identity.New(), Run: id}})
		}
		testkit.Eventually(s.T, "the cancel of the waiting run", func() bool { return !s.whole(waiter).IsOpen() })
	})
}

func TestShared_findsAFailureBelowAnyOfManyRuns(t *testing.T) {
	eachStore(t, func(s subject) {
		var all []*store.Entry
		for range maxRoots + 1 {
			all = append(all, endedAs(journal.RunOK, journal.Run{}))
		}
		s.write(append(all, endedAs(journal.RunDeadline, journal.Run{}))...)
		root := identity.New()
		s.link(root, idsOf(all)...)
		if got := s.endOfShared(root); got != journal.RunOK {
			s.Errorf("the shared runs have ended as %s", got)
		}
		s.write(endedAs(journal.RunFailed, journal.Run{Ancestors: journal.Lineage("").With(all[maxRoots].ID())}))
		if got := s.endOfShared(root); got != journal.RunFailed {
			s.Errorf("with a failed descendant, they have ended as %s", got)
		}
	})
}

func TestShared_reachesAnyDepth(t *testing.T) {
	eachStore(t, func(s subject) {
		var chain []*store.Entry
		var above journal.Lineage
		for range 3 * journal.LineageEnd {
			e := endedAs(journal.RunOK, journal.Run{Ancestors: above})
			chain, above = append(chain, e), above.With(e.ID())
		}
		failed, root := endedAs(journal.RunFailed, journal.Run{}), identity.New()
		s.write(append(chain, failed)...)
		for _, id := range above.IDs() {
			s.link(id, failed.ID())
		}
		s.link(root, chain[journal.LineageEnd].ID())
		if got := s.endOfShared(root); got != journal.RunFailed {
			s.Errorf("the shared runs have ended as %s", got)
		}
	})
}

func TestShared_isNoSuccessIfRunsAreMissingOrTooMany(t *testing.T) {
	eachStore(t, func(s subject) {
		foreign := endedAs(journal.RunOK, journal.Run{})
		foreign.Record.Run.By = "bob"
		s.write(foreign)
		for _, id := range []identity.UUID{identity.New(), foreign.ID()} {
			root := identity.New()
			s.link(root, id)
			if got := s.endOfShared(root); got != journal.RunLost {
				s.Errorf("a missing run has ended as %s", got)
			}
		}
		var many []identity.UUID
		for range maxShared + 1 {
			many = append(many, identity.New())
		}
		for _, ids := range [][]identity.UUID{many, slices.Repeat(many[:1], store.FirstLinks+store.BucketLinks)} {
			root := identity.New()
			s.link(root, ids...)
			if _, err := (past{s.Store}).Shared(s.Context(), root, "alice"); !errors.Is(err, dispatch.ErrTooLarge) {
				s.Errorf("%d links give the error %v", len(ids), err)
			}
		}
	})
}

func TestShared_countsForTheEndOfABatch(t *testing.T) {
	eachStore(t, func(s subject) {
		p, own := past{s.Store}, func(batch identity.UUID) { s.write(endedAs(journal.RunOK, journal.Run{Batch: batch})) }
		for state, want := range map[string]queue.Outcome{
			journal.RunOK: {State: journal.RunOK, Jobs: 1, Shared: 1}, journal.RunRunning: {State: journal.RunOK, Jobs: 1},
			journal.RunFailed: {State: journal.RunFailed}, "dropped": {State: journal.RunLost},
		} {
			shared, batch := endedAs(state, journal.Run{}), identity.New()
			if state != "dropped" {
				s.write(shared, endedAs(journal.RunFailed, journal.Run{Ancestors: journal.Lineage("").With(shared.ID())}))
			}
			size := queue.Size{Batch: batch, Owner: "alice", Jobs: 2, Stopped: true}
			s.write(&store.Entry{Note: &store.Note{ID: queue.SizeID(batch, "alice"), Kind: store.NoteSize, Owner: "alice", Data: queue.Marshal(size)}})
			s.link(queue.SizeID(batch, "alice"), shared.ID())
			if has, err := p.HasBatch(s.Context(), batch, "alice"); !has {
				s.Errorf("a batch that only shares a run is unknown; error %v", err)
			}
			own(batch)
			if got := sure[*queue.Outcome](s.T)(p.BatchEnd(s.Context(), batch, "alice")); got.State != want.State || got.Jobs != want.Jobs || got.Shared != want.Shared {
				s.Errorf("with a shared run that is %s, the batch ends as %+v, want %+v", state, got, want)
			}
		}
	})
}

func TestShared_ofABatchAreListedInPages(t *testing.T) {
	eachStore(t, func(s subject) {
		var all []*store.Entry
		for range 2 * store.FirstLinks {
			all = append(all, endedAs(journal.RunOK, journal.Run{}))
		}
		s.write(all...)
		q := queue.SharedQuery(identity.New(), "alice")
		s.link(q.Tree, idsOf(all)...)
		q.Limit = 5
		var got []identity.UUID
		for more := true; more && len(got) <= len(all); q.Before = got[len(got)-1] {
			page, hasMore, err := past{s.Store}.runsWithShared(s.Context(), q, nodeSnapshot{})
			got, more = append(got, idsOf(sure[[]*store.Entry](s.T)(page, err))...), hasMore
		}
		if want := idsOf(newestFirst(all)); !slices.Equal(got, want) {
			s.Errorf("the pages have %v, want %v", got, want)
		}
	})
}

func TestShared_ofABatchAreInDoubtIfOneIsDropped(t *testing.T) {
	eachStore(t, func(s subject) {
		kept, q := endedAs(journal.RunOK, journal.Run{}), queue.SharedQuery(identity.New(), "alice")
		s.write(kept)
		s.link(q.Tree, kept.ID(), identity.New())
		if got, _, err := (past{s.Store}).runsWithShared(s.Context(), q, nodeSnapshot{}); len(got) != 1 || !errors.Is(err, errLacksShared) {
			s.Errorf("the list has %d runs and the error %v, want one run and a doubt", len(got), err)
		}
	})
}

func TestShared_ofABatchAreNeverTooMany(t *testing.T) {
	eachStore(t, func(s subject) {
		kept, batch := endedAs(journal.RunOK, journal.Run{}), identity.New()
		s.write(kept)
		ids := []identity.UUID{kept.ID()}
		for range store.FirstLinks + store.LinkBuckets*store.BucketLinks {
			ids = append(ids, identity.New())
		}
		s.link(queue.SizeID(batch, "alice"), ids...)
		if got, err := (past{s.Store}).SharedByBatch(s.Context(), batch, "alice"); err != nil || len(got.Runs) != 1 {
			s.Errorf("the batch shares %d stored runs, want 1; error %v", len(got.Runs), err)
		}
	})
}

func TestShared_ofABatchGiveWayToTheirRetries(t *testing.T) {
	eachStore(t, func(s subject) {
		last, batch := endedAs(journal.RunFailed, journal.Run{}), identity.New()
		s.write(last)
		s.link(queue.SizeID(batch, "alice"), last.ID())
		for _, state := range []string{journal.RunCanceled, journal.RunOK} {
			last = endedAs(state, journal.Run{Repeats: last.ID()})
			record := queue.RetryRecord(&last.Record.Run)
			s.write(last, &store.Entry{Note: &store.Note{ID: record.Run.ID, Kind: store.NoteAttempt, Owner: "alice", Data: queue.Marshal(record)}})
			if got := sure[*queue.Outcome](s.T)(past{s.Store}.BatchEnd(s.Context(), batch, "alice")); got.State != state {
				s.Errorf("after a retry that is %s, the batch ends as %+v", state, got)
			}
		}
	})
}
