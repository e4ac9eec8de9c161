package manager

import (
	"slices"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// progress reports progress as the pool of run does.
func (w *world) progress(run journal.Run, done int64) {
	r, _ := w.manager.find(run.ID)
	w.manager.setProgress(r, journal.Progress{Done: done})
}

func TestProgress_reachesAReaderAtALimitedRate(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("sleep", 3, runs.Forever)
		time.AfterFunc(time.Second, func() {
			for n := range int64(50) {
				w.progress(run, n+1)
				time.Sleep(progressPause / 10)
			}
		})
		var got []int64
		reader := runs.Reader{Progress: func(p journal.Progress) error { got = append(got, p.Done); return nil }}
		_, err := w.Attacher().Attach(w.Context(), run, runs.View{}, reader)
		if err != nil || len(got) > 5 || !slices.Contains(got, 50) {
			w.Errorf("the reader gets %v, %v; want at most five reports, with the last", got, err)
		}
	})
}

func TestProgress_doesNotChangeAfterTheEnd(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("sleep", 1, runs.Forever)
		w.progress(run, 1)
		time.Sleep(2 * time.Second)
		w.progress(run, 2)
		if got := w.manager.Runs()[0].Progress; got == nil || got.Done != 1 {
			w.Errorf("the node lists %+v, want the last report before the end", got)
		}
	})
}
