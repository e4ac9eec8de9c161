package history

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestScan_readsEachStore(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		leaderTerm := w.lead(r)
		defer leaderTerm.Close()
		run := waitingRun()
		run.Record.Run.Summary = "private"
		w.check(leaderTerm.Commit(w.Context(), entries(run)))
		for isPrivate, want := range map[bool]string{true: "private", false: ""} {
			if got := r[0].Scan(journal.RunQuery{Limit: 1000, Private: isPrivate}); len(got.Runs) != 1 || got.Runs[0].Summary != want {
				w.Errorf("Scan = %+v, want one run with the summary %q", got, want)
			}
		}
	})
}

func TestPage_Q32ListsChosenIDsByTheirArrival(t *testing.T) {
	withEachStore(t, func(w *world, r []*registrar) {
		leaderTerm := w.lead(r)
		defer leaderTerm.Close()
		var want []identity.UUID
		for _, chosen := range []identity.UUID{{0: 0xf0, 6: 0x40}, {}, {1: 1, 6: 0x70}, {0: 3, 6: 0x70}, {}} {
			e := waitingRun()
			e.Record.Run.ID = identity.New()
			if chosen != (identity.UUID{}) {
				e.SortID, e.Record.Run.ID = e.ID(), chosen
			}
			w.check(leaderTerm.Commit(w.Context(), entries(e)))
			want = append(want, e.ID())
		}
		end := waitingRun().Record.Run // A report has no sort id.
		end.ID, end.State = want[0], journal.RunOK
		w.check(leaderTerm.Commit(w.Context(), entries(reportOf(end))))
		open := 0
		w.check(leaderTerm.Open(w.Context(), func(e *store.Entry) {
			if e.IsOpen() {
				open++
			}
		}))
		if open != len(want)-1 {
			w.Errorf("a dispatcher loads %d runs, want %d", open, len(want)-1)
		}

		q := journal.RunQuery{Limit: 1, Calls: true, Since: time.Now().Add(-time.Hour)}
		for i, id := range slices.Backward(want) {
			if got := r[0].Page(q); len(got.Runs) != 1 || got.Runs[0].ID != id || got.More != (i > 0) {
				w.Fatalf("after %v: got %+v, want %v", q.Before, got, id)
			}
			q.Before = id
		}
		q.Before = identity.UUID{0: 0xf1, 6: 0x40}
		if got := r[0].Page(q); len(got.Runs) > 0 || got.Doubt == "" {
			w.Errorf("after an unknown run: got %+v, want only a doubt", got)
		}
	})
}
