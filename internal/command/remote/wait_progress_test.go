package remote

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A counted is a history that also describes its batch.
type counted struct {
	*history
	describe describer
}

func (c counted) Batches() Batches { return c.describe }

type describer struct {
	Batches
	next func() batches.Batch
}

func (d describer) Describe(context.Context, batches.Ref) (batches.Batch, error) {
	return d.next(), nil
}

func TestWatcher_saysOnceWhyABatchWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := batches.Selection{ID: identity.New()}
		h := &history{runs: []journal.Run{{ID: identity.New(), Batch: s.ID, State: journal.RunQueued}}}
		states := []batches.Batch{{Paused: true}, {Doubt: "no dispatcher"}, {Paused: true, Held: 1}, {Held: 1}, {Over: true}}
		next := func() (b batches.Batch) {
			b, states = states[0], states[1:]
			if len(states) == 1 {
				h.runs[0].State = journal.RunOK
			}
			b.Selection = s
			return b
		}
		notes := ""
		ended, err := Watcher{Cluster: counted{h, describer{next: next}}, Note: func(line string) { notes += line }}.WaitFor(t.Context(), s)
		for _, want := range []string{"is paused", "on hold", "no longer paused"} {
			if err != nil || len(ended.Runs) != 1 || strings.Count(notes, want) != 1 {
				t.Errorf("got %+v, %v, and not once %q in:\n%s", ended, err, want, notes)
			}
		}
	})
}

func TestWatcher_listsALargeBatchUnlessAllHaveSucceeded(t *testing.T) {
	t.Parallel()
	s, h := batches.Selection{ID: identity.New()}, new(history)
	for range journal.MaxPage + 1 {
		h.runs = append(h.runs, journal.Run{ID: identity.New(), Batch: s.ID, State: journal.RunOK})
	}
	for _, state := range []string{journal.RunOK, journal.RunUnknown, journal.RunFailed} {
		next := func() batches.Batch { return batches.Batch{Selection: s, Over: true, State: state, Total: len(h.runs)} }
		ended, err := Watcher{Cluster: counted{h, describer{next: next}}}.WaitFor(t.Context(), s)
		if err != nil || (ended.OK > 0) != (state == journal.RunOK) || (len(ended.Runs) > 0) == (state == journal.RunOK) {
			t.Errorf("%s: %d runs are listed and %d counted, %v", state, len(ended.Runs), ended.OK, err)
		}
	}
}

func TestWatcher_waitsForMissingJobsWhileTheirClientAdds(t *testing.T) {
	t.Parallel()
	for _, missing := range []int{0, 13} {
		synctest.Test(t, func(t *testing.T) {
			s := batches.Selection{ID: identity.New()}
			h := &history{runs: []journal.Run{{ID: identity.New(), Batch: s.ID, State: journal.RunOK}}}
			states := []batches.Batch{
				{Missing: 20, Adding: true},
				{Doubt: "the size is unreadable"},
				{Selection: s, Doubt: "the registrar lags", Counts: batches.RunCounts{Running: 1}},
				{Over: true, Missing: missing},
			}
			asked := 0
			next := func() batches.Batch {
				asked++
				return states[min(asked, len(states))-1]
			}
			ended, err := Watcher{Cluster: counted{h, describer{next: next}}, Note: func(string) {}}.WaitFor(t.Context(), s)
			if err != nil || asked < len(states) || (ended.Lack != nil) != (missing > 0) {
				t.Errorf("with %d missing: got %+v, %v, after %d questions", missing, ended, err, asked)
			}
		})
	}
}

func TestLineTagger_keepsTheLinesOfRunsApart(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	p := new(logPrinter)
	a, b := &lineTagger{p: p, to: &out, tag: "a\t"}, &lineTagger{p: p, to: &out, tag: "b\t"}
	fmt.Fprint(a, "one\n\ntw")
	fmt.Fprint(b, "three\nfour")
	fmt.Fprint(a, "o\n")
	a.endLine()
	b.endLine()
	if want := "a\tone\na\t\nb\tthree\na\ttwo\nb\tfour\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
