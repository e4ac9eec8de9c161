package history

import (
	"testing"

	"github.com/tandem-actors/tandem/journal"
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
