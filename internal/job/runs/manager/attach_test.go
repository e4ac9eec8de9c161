package manager

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestAttach_refusesAnUnknownRun(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{}, func(w *world) {
		type reader = cluster.Parent[cluster.None, runs.Update, cluster.None]
		leave := func(context.Context, *reader, journal.Run) error { return nil }
		_, err := runs.AttachRun.Open(w.Context(), w.service(), runs.Attachment{ID: identity.New()}, leave)
		if err == nil || !strings.Contains(err.Error(), "no run has the id") {
			w.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestAttach_servesAForgottenRunFromItsLogAtOnce(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Runs: 1}, func(w *world) {
		run := w.start("burst", 3, runs.Forever)
		time.Sleep(time.Second)
		w.start("sleep", 0, runs.Forever) // Its end pushes the first run out of memory.
		time.Sleep(time.Second)
		asked := time.Now()
		got, _ := w.transcript(w.Context(), run, runs.View{})
		if took := time.Since(asked); got != "1\n2\n3\n" || took > 100*time.Millisecond {
			w.Errorf("got %q after %v", got, took)
		}
	}, WithLogs(openLogs(t)))
}

func TestAttach_findsTheTailInMemoryAndInAnySegment(t *testing.T) {
	t.Parallel()
	inWorld(t, Limits{Output: 200 << 10}, func(w *world) {
		run, text := w.startPages(18, 100<<10) // Memory has the last two, and the second segment the last seven.
		pages := slices.Collect(strings.Lines(text))
		for _, n := range []int{1, 4, 9} {
			got, _ := w.transcript(w.Context(), run, runs.View{Tail: new(uint64(n))})
			if want := strings.Join(pages[len(pages)-n:], ""); got != want {
				w.Errorf("a tail of %d has %d bytes, want %d", n, len(got), len(want))
			}
		}
	}, WithLogs(openLogs(t)))
}
