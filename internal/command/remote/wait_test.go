package remote

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

func TestOmissions_namesAllThatAListLacks(t *testing.T) {
	t.Parallel()
	batch, later := identity.New(), time.Now().Add(time.Hour)
	for _, c := range []struct {
		list  journal.RunList
		batch identity.UUID
		want  string
	}{
		{journal.RunList{More: true, Runs: make([]journal.Run, 2)}, batch, "there are older runs than these 2"},
		{journal.RunList{Doubt: "node a does not answer"}, batch, "runs may be missing: node a"},
		{journal.RunList{Oldest: later}, batch, "the batch is older than the history"},
		{journal.RunList{Oldest: time.Now().Add(-time.Hour)}, batch, ""},
		{journal.RunList{Oldest: later}, identity.UUID{6: 0x40}, ""},
		{journal.RunList{Oldest: later}, identity.UUID{}, ""},
	} {
		if got := Omissions(&c.list, c.batch); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("Omissions(%+v, %v) = %q, want %q", c.list, c.batch, got, c.want)
		}
	}
}

// A history is a cluster that only lists runs.
type history struct {
	Cluster
	runs    []journal.Run
	oldest  time.Time
	trimmed bool
	doubt   error // Why it explains nothing.
}

func (h *history) List(_ context.Context, q journal.RunQuery) (journal.RunList, error) {
	list := q.Page(append([]journal.Run(nil), h.runs...))
	list.Oldest, list.Trimmed = h.oldest, h.trimmed
	return list, nil
}

func (*history) Find(_ context.Context, id string) (journal.Run, error) {
	return journal.Run{}, &runs.UnknownError{ID: id}
}

func (h *history) Explain(context.Context, string) (*api.Explained, error) {
	return &api.Explained{Explanation: journal.Explanation{ID: h.runs[0].Batch.String(), Of: runs.KindBatch}}, h.doubt
}

func TestWait_takesABatchByItsLastDigits(t *testing.T) {
	t.Parallel()
	run := journal.Run{ID: identity.New(), Batch: identity.New(), State: journal.RunOK}
	h := &history{runs: []journal.Run{run}}
	if got, err := Wait(t.Context(), h, journal.Short(run.Batch), nil); err != nil || len(got) != 1 {
		t.Errorf("by its last digits: %+v, %v", got, err)
	}
	if got, err := Wait(t.Context(), h, run.Batch.String()[:8], nil); err == nil {
		t.Errorf("by its first digits: %+v", got)
	}
	h.doubt = cli.Errorf(cli.Unreachable, "", "the history is catching up")
	if _, err := Wait(t.Context(), h, journal.Short(run.Batch), nil); !errors.Is(err, h.doubt) {
		t.Errorf("while the registrar is in doubt: %v", err)
	}
}

func TestWait_countsOnlyTheLastRunOfAJob(t *testing.T) {
	t.Parallel()
	first := journal.Run{ID: identity.New(), Batch: identity.New(), State: journal.RunFailed}
	again := journal.Run{ID: identity.New(), Batch: first.Batch, State: journal.RunOK, Repeats: first.ID}
	h := new(history)
	for _, last := range []journal.Run{first, again} {
		h.runs = append(h.runs, last)
		notes := ""
		got, err := Wait(t.Context(), h, first.Batch.String(), func(line string) { notes += line })
		if err != nil || len(got) != 1 || got[0] != last || strings.Contains(notes, "do not count: 1") != (last == again) {
			t.Errorf("Wait = %+v, %v, with the notes %q; want only %+v", got, err, notes, last)
		}
	}
}

func TestWait_failsOnlyIfRunsMayBeMissing(t *testing.T) {
	t.Parallel()
	fresh := identity.New()
	ancient := identity.UUID{6: 0x70}
	random := identity.UUID{6: 0x40}
	for name, c := range map[string]struct {
		batch         identity.UUID
		oldest, since time.Duration // Of the history and the run, from now.
		trimmed, want bool
	}{
		"a fresh batch":                    {fresh, -time.Second, 0, true, false},
		"a young cluster and a slow clock": {fresh, time.Hour, time.Hour, false, false},
		"an old id in a young cluster":     {ancient, 0, -time.Second, false, false},
		"an old id in an old cluster":      {ancient, -time.Hour, 0, true, false},
		"a random id in a short history":   {random, -time.Second, 0, true, false},
		"cut while its runs waited":        {fresh, time.Hour, 0, true, true},
		"cut while it was submitted":       {fresh, time.Hour, time.Hour + time.Second, true, true},
		"cut, with a random id":            {random, time.Second, 0, true, true},
		"the history was lost":             {fresh, time.Hour, 0, false, true},
	} {
		for _, state := range []string{journal.RunOK, journal.RunFailed} {
			now, notes := time.Now(), ""
			run := journal.Run{ID: identity.New(), Batch: c.batch, State: state, Since: now.Add(c.since)}
			h := &history{runs: []journal.Run{run}, oldest: now.Add(c.oldest), trimmed: c.trimmed}
			_, err := Wait(t.Context(), h, c.batch.String(), func(line string) { notes += line })
			if (err != nil) != (c.want && state == journal.RunOK) || (notes != "") != (c.want && state != journal.RunOK) {
				t.Errorf("%s, %s: got %v, and the notes %q", name, state, err, notes)
			}
		}
	}
}
