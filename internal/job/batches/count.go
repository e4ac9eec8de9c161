package batches

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// A Source has the runs from which questions about batches are answered.
type Source struct {
	// List asks a majority of the registrars.
	List runs.Lister
	// Scan is a cheaper List, which may lag behind. If it is nil, List is used.
	Scan runs.Lister
	// Batches returns up to two batches whose ids end with these digits, and why there may be others. It may be nil.
	Batches func(digits string) (ids []identity.UUID, doubt string)
	// Watch is called when a count begins, which may happen twice for one answer. Its result gets each run that is counted
	// one by one, the newest first. Watch may be nil.
	Watch func() (counted func(*journal.Run))
}

// scanPage is how many runs are read at once.
const scanPage = 4096

// each passes the runs that q selects to visit, the newest first, until that returns false. The newest come from List.
// The result has no runs.
func (s *Source) each(ctx context.Context, q journal.RunQuery, visit func(*journal.Run) bool) (all journal.RunList, err error) {
	list := s.List
	q.Limit = journal.MaxPage
	for ctx.Err() == nil {
		page, err := list(ctx, q)
		if err != nil {
			return all, err
		}
		all.Doubt = cmp.Or(all.Doubt, page.Doubt)
		if all.Oldest.IsZero() || page.Trimmed && page.Oldest.After(all.Oldest) {
			all.Oldest, all.Trimmed = page.Oldest, page.Trimmed
		}
		for i := range page.Runs {
			if !visit(&page.Runs[i]) {
				all.More = true
				return all, nil
			}
		}
		if !page.More || len(page.Runs) == 0 {
			return all, nil
		}
		q.Before, q.Limit = page.Runs[len(page.Runs)-1].ID, scanPage
		if s.Scan != nil {
			list = s.Scan
		}
	}
	return all, context.Cause(ctx)
}

// A search asks for the batches of the runs that its fields select.
type search struct {
	Label  string `cbor:"1,keyasint,omitempty"`
	By     string `cbor:"2,keyasint,omitempty"`
	Active bool   `cbor:"3,keyasint,omitempty"`
	Limit  int    `cbor:"4,keyasint,omitempty"`
}

// maxSearched is how many runs a search without a label reads.
const maxSearched = 200_000

// search returns the ids of batches, by the age of their newest runs. With a label, zero stands for runs without one.
func (s *Source) search(ctx context.Context, q search) (a answer, err error) {
	read := 0
	list, err := s.each(ctx, journal.RunQuery{Label: q.Label, By: q.By, Active: q.Active}, func(r *journal.Run) bool {
		read++
		switch {
		case q.Label == "" && read > maxSearched:
			return false
		case q.Label == "" && r.Batch == identity.UUID{}, slices.Contains(a.IDs, r.Batch):
			return true
		case len(a.IDs) >= min(q.Limit, MaxList+1):
			return false
		}
		a.IDs = append(a.IDs, r.Batch)
		return q.Limit > 1 || q.Label == "" // Nobody asks whether the newest batch of a label is the only one.
	})
	a.More, a.Doubt = list.More, list.Doubt
	return a, err
}

// A census asks for the counts of a selection.
type census struct {
	Selection Selection `cbor:"1,keyasint"`
	// Queued, unless it is zero, is the number of queued runs, which are then not read.
	Queued int `cbor:"2,keyasint,omitempty"`
}

var (
	failedStates = []string{journal.RunCanceled, journal.RunLost, journal.RunDeadline, journal.RunFailed}
	// outcomes are the states of runs, in the order in which they decide the state of a batch.
	outcomes = slices.Concat([]string{journal.RunRunning, journal.RunQueued, journal.RunUnknown}, failedStates, []string{journal.RunOK})
)

// doubtChanged is the doubt of a count that a later list contradicts.
const doubtChanged = "runs have changed while they were counted"

// count counts the runs of a selection. If some were added meanwhile, it counts once more.
func (s *Source) count(ctx context.Context, c census) (*Batch, error) {
	b, err := s.countOnce(ctx, c)
	if err == nil && b.Doubt == doubtChanged {
		return s.countOnce(ctx, c)
	}
	return b, err
}

func (s *Source) countOnce(ctx context.Context, c census) (*Batch, error) {
	t := tally{Batch: Batch{Selection: c.Selection}, newest: make(map[string]identity.UUID), repeats: make(map[repeat]bool)}
	if s.Watch != nil {
		t.counted = s.Watch()
	}
	q := c.Selection.Query()
	if c.Queued > 0 {
		t.Counts.Queued = c.Queued
		q.States = strings.Join(slices.Concat(failedStates, []string{journal.RunOK, journal.RunRunning, journal.RunUnknown}), ",")
		first := c.Selection.Query()
		first.States, first.Limit = journal.RunQueued, 1
		list, err := s.List(ctx, first)
		if err != nil {
			return nil, err
		}
		for i := range list.Runs {
			t.describe(&list.Runs[i])
			t.newest[journal.RunQueued] = list.Runs[i].ID
		}
	}
	list, err := s.each(ctx, q, t.add)
	if err == nil && list.Doubt == "" && s.Scan != nil && t.Counts.Open() == 0 {
		list.Doubt, err = s.confirm(ctx, &t)
	}
	return t.result(&list), err
}

// confirm returns a doubt if other registrars know an open or a failed run, although t has counted none.
func (s *Source) confirm(ctx context.Context, t *tally) (doubt string, err error) {
	if t.read < journal.MaxPage { // All have come from List.
		return "", nil
	}
	q := t.Query()
	q.States = strings.Join([]string{journal.RunQueued, journal.RunRunning, journal.RunUnknown}, ",")
	if t.Counts.Failed()+t.Repeated == 0 {
		q.States += "," + strings.Join(failedStates, ",")
	}
	list, err := (&Source{List: s.List}).each(ctx, q, func(r *journal.Run) bool { return !t.Has(r) })
	if list.More {
		return doubtChanged, err
	}
	return list.Doubt, err
}

// A tally counts runs, which it gets in the order of a list.
type tally struct {
	Batch
	read        int
	isDescribed bool                     // Label, By and Actor are set.
	newest      map[string]identity.UUID // By state.
	repeats     map[repeat]bool          // The runs that are repeated, and have not come yet.
	counted     func(*journal.Run)       // It may be nil.
}

// A repeat is a run that a run of this owner says it repeats.
type repeat struct {
	run   identity.UUID
	owner string
}

// add counts r, and returns true.
func (t *tally) add(r *journal.Run) bool {
	t.read++
	if !t.Has(r) {
		return true
	}
	self := repeat{r.ID, job.Owner(r.By)}
	isRepeated := t.repeats[self] && r.IsOver() && r.State != journal.RunOK
	delete(t.repeats, self)
	if r.Repeats != (identity.UUID{}) {
		t.repeats[repeat{r.Repeats, self.owner}] = true
	}
	t.describe(r)
	if isRepeated {
		t.Repeated++
		return true
	}
	if t.counted != nil {
		t.counted(r)
	}
	*t.Counts.Of(r.State)++
	t.newest[r.State] = cmp.Or(t.newest[r.State], r.ID)
	return true
}

// describe notes all about r but its count.
func (t *tally) describe(r *journal.Run) {
	if !t.isDescribed {
		t.isDescribed = true
		t.Label = r.Label
		t.By = job.Owner(r.By)
		t.Actor = r.Actor.Name
		t.Since = r.Since
	}
	keepIfSame(&t.Label, r.Label)
	keepIfSame(&t.By, job.Owner(r.By))
	keepIfSame(&t.Actor, r.Actor.Name)
	if r.Since.Before(t.Since) {
		t.Since = r.Since
	}
	if r.Ended.After(t.Ended) {
		t.Ended = r.Ended
	}
}

func keepIfSame(text *string, other string) {
	if *text != other {
		*text = ""
	}
}

// result returns the batch. list says what may be missing.
func (t *tally) result(list *journal.RunList) *Batch {
	b := t.Batch
	b.Done = b.Counts.OK + b.Counts.Failed()
	b.Total = b.Done + b.Counts.Open()
	b.Over = b.Done == b.Total && list.Doubt == ""
	if !b.Over {
		b.Ended = time.Time{}
	}
	if b.Doubt = list.Doubt; b.Doubt == "" && b.Total > 0 && b.ID != (identity.UUID{}) && MayLackRuns(list, b.ID, b.Since) {
		b.Doubt = OlderThanHistory(list)
	}
	b.State = journal.RunUnknown
	if i := slices.IndexFunc(outcomes, func(state string) bool { return *b.Counts.Of(state) > 0 }); i >= 0 {
		b.State = outcomes[i]
	}
	b.Run = t.newest[b.State]
	if b.State == journal.RunOK && b.Doubt != "" {
		b.State = journal.RunUnknown
	}
	return &b
}

const (
	// clockError is how much the times of a run and of the history may differ in a healthy cluster.
	clockError = 2 * time.Second
	// submitPause is how long a client is taken to pause at most between two runs of a batch.
	submitPause = time.Minute
)

// HasTime reports whether the id of a batch tells when it was made. Clients choose it, and only version 7 does.
func HasTime(batch identity.UUID) bool { return batch[6]>>4 == 7 }

// MayLackRuns reports whether the history from which list comes may have dropped runs of a batch. The first run that is
// left was requested at since. The id alone cannot show that, since its client chooses it, by a clock of its own.
func MayLackRuns(list *journal.RunList, batch identity.UUID, since time.Time) bool {
	if list.Oldest.IsZero() || HasTime(batch) && !identity.Born(batch).Before(list.Oldest) {
		return false
	}
	margin := -clockError
	if list.Trimmed && HasTime(batch) {
		margin = submitPause
	} else if list.Trimmed {
		margin = 0
	}
	return since.Before(list.Oldest.Add(margin))
}

// OlderThanHistory says why a batch lacks runs if [MayLackRuns] is true.
func OlderThanHistory(list *journal.RunList) string {
	return "the batch is older than the history, which reaches back to " + list.Oldest.Format(time.RFC3339)
}
