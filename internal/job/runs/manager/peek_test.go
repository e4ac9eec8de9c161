package manager

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// peek returns the excerpt of a run that follows frame number after, and its text.
func (w *world) peek(id identity.UUID, after uint64) (runs.Excerpt, string) {
	w.Helper()
	excerpt, err := runs.PeekLog.Call(w.Context(), w.service(), runs.Attachment{ID: id, View: runs.View{After: after}})
	w.must(err)
	var text strings.Builder
	for _, update := range excerpt.Updates {
		for f := range update.Frames.Frames() {
			text.Write(f.Text())
		}
	}
	return excerpt, text.String()
}

func TestPeek_returnsTheOutputSoFar(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run := w.start("count", 100, runs.Forever)
		time.Sleep(3500 * time.Millisecond)
		for after, want := range map[uint64]string{0: "1\n2\n3\n", 2: "3\n", 3: "", 50: ""} {
			if excerpt, got := w.peek(run.ID, after); got != want || excerpt.Run.State != journal.RunRunning {
				w.Errorf("after frame %d: got %q of a run that is %q, want %q", after, got, excerpt.Run.State, want)
			}
		}
	})
}

func TestPeek_returnsLongOutputInParts(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		run, want := w.startPages(6, maxExcerpt/4)
		excerpt, first := w.peek(run.ID, 0)
		if _, rest := w.peek(run.ID, excerpt.At); len(first) > maxExcerpt || first+rest != want {
			w.Errorf("got %d and %d of %d bytes", len(first), len(rest), len(want))
		}
	})
}

func TestPeek_isEmptyIfTheReaderMustAttach(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		large, _ := w.startPages(1, maxExcerpt)
		w.spawn(w.far, cluster.Task[int, cluster.None, int, int, int]("wait").Serve(func(ctx context.Context, _ *counter, _ int) (int, error) {
			return 0, pause(ctx, time.Hour)
		}))
		d := w.offer("wait", 0)
		time.Sleep(2 * time.Second)
		for name, id := range map[string]identity.UUID{"an unknown run": identity.New(), "a large frame": large.ID, "a queued run": d.run.ID} {
			if excerpt, text := w.peek(id, 0); excerpt.Run.State != "" || text != "" {
				w.Errorf("%s: got the state %q and %d bytes", name, excerpt.Run.State, len(text))
			}
		}
	})
}
