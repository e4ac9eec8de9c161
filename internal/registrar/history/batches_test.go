package history

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func kindOf(t *queue.Tally) string { return fmt.Sprintln(t.Batch, t.Repeats, t.Label, t.By, t.State) }

func (s subject) tallies(q queue.TallyQuery) map[string]int {
	s.Helper()
	sums := make(map[string]int)
	if err := s.Tallies(s.Context(), q, func(t *queue.Tally) { sums[kindOf(t)] += t.Runs }); err != nil {
		s.Fatal(err)
	}
	maps.DeleteFunc(sums, func(_ string, n int) bool { return n == 0 })
	return sums
}

func TestStore_talliesAgreeWithTheRuns(t *testing.T) {
	eachStore(t, func(s subject) {
		batches := []identity.UUID{identity.New(), identity.New(), {}}
		var reports []*store.Entry
		for i := range 60 {
			r := journal.Run{ID: identity.New(), Node: nodeA, Batch: batches[i%3], Label: []string{"", "é"}[i%2], By: fmt.Sprint("ann/", i%5/4)}
			if i%7 == 6 {
				r.Repeats = reports[i].ID()
			}
			for _, r.State = range []string{journal.RunQueued, journal.RunRunning, []string{journal.RunOK, journal.RunFailed}[i/30]} {
				reports = append(reports, reportOf(r), reportOf(r))
			}
		}
		rand.New(rand.NewPCG(1, 2)).Shuffle(len(reports), func(i, j int) { reports[i], reports[j] = reports[j], reports[i] })
		for some := range slices.Chunk(reports, 40) {
			s.write(some...)
			for _, q := range []journal.RunQuery{{Batch: batches[0], Limit: 100}, {Label: "é", Limit: 100}} {
				want := make(map[string]int)
				found, _, err := s.Runs(s.Context(), q, func(e *store.Entry) bool { return q.Selects(&e.Record.Run) })
				for _, e := range s.found(found, err) {
					want[kindOf(new(queue.TallyOf(&e.Record.Run)))]++
				}
				s.want("tallies", s.tallies(queue.TallyQuery{Batch: q.Batch, Label: q.Label}), want)
			}
		}
	})
}
