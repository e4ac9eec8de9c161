package replica

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestTallies_L4_andTheSizeReachMembersThatCatchUp(t *testing.T) {
	inGroup(t, 3, func(w *world, r []*registrar) {
		run, batch := waitingRun(), identity.New()
		run.Record.Run.Batch = batch
		size := &store.Entry{Note: &store.Note{ID: queue.SizeID(batch, "alice"), Kind: store.NoteSize}}
		w.commit(run)
		r[2].stop()
		w.commit(ended(run), size)
		w.restart(r[2])
		w.settle()
		w.replace(r[0])
		w.settle()
		for _, r := range w.all() {
			counts := make(map[string]int)
			w.check(r.Tallies(w.Context(), queue.TallyQuery{Batch: batch}, func(t *queue.Tally) { counts[t.State] += t.Runs }))
			if has := r.file.Get(size.ID()); counts[run.State()] != 0 || counts[ended(run).State()] != 1 || has == nil {
				t.Errorf("%s counts %v, and has the size %v", r.cfg.Self.Name, counts, has)
			}
		}
	})
}
