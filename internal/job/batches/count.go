package batches

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// AddPause is how long a batch waits for missing jobs after its client has last added a run or set the size.
//
// Limit (runs): Silence of a client whose batch lacks jobs: {}. The batch can then be over, and `tandem wait` fails.
const AddPause = 15 * time.Second

// outcomes are the states of runs, in the order in which they decide the state of a batch.
var outcomes = []string{
	journal.RunRunning, journal.RunQueued, journal.RunUnknown,
	journal.RunCanceled, journal.RunLost, journal.RunDeadline, journal.RunFailed, journal.RunOK,
}

func hasFailed(r *journal.Run) bool { return r.IsOver() && r.State != journal.RunOK }

// A counter adds up the tallies of a selection.
type counter struct {
	Batch
	source    *Source
	all       queue.Tally
	owners    map[string]*queue.Tally
	repeats   map[repeat]bool
	toCorrect map[identity.UUID]bool // The runs that do not count in their stored states.
}

// A repeat is a run that a run of this owner says it repeats.
type repeat struct {
	run   identity.UUID
	owner string
}

// Count returns the counts and the state of the selected runs. It adds up the store's tallies, which are running
// totals, so it need not read every run.
//
// Tallies do not show which nodes are unresponsive, so Count first lists the started runs to find those in the state
// unknown. At the end, it looks up the newest run in the batch's state as an example. A batch is never reported as
// successful while runs or jobs may be missing.
func (s *Source) Count(ctx context.Context, of Selection) (*Batch, error) {
	c := counter{
		Batch: Batch{Selection: of}, source: s,
		owners: make(map[string]*queue.Tally), repeats: make(map[repeat]bool), toCorrect: make(map[identity.UUID]bool),
	}
	list, err := eachRun(ctx, s.List, onlyStarted(of.Query()), func(r *journal.Run) bool {
		if r.State == journal.RunUnknown {
			c.toCorrect[r.ID] = true
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	// toCorrect holds the runs that the tallies miscount. So far, these are the runs of unresponsive nodes. c.add adds
	// the runs that were retried, whose failures must not count.
	silent := maps.Clone(c.toCorrect)
	// Doubt tells users why the counts may be incomplete.
	c.Doubt = list.Doubt
	c.noteIncomplete(s.Store.Tallies(queue.TallyQuery{Batch: of.ID, Label: of.OnlyLabel}, c.add))
	// Recount the runs in toCorrect, and then derive the totals and c.State from the counts.
	c.correct(silent)
	shared, err := c.addShared(ctx)
	if err != nil {
		return nil, err
	}
	c.conclude(&list)
	q := of.Query()
	q.States, q.Limit = c.State, 1
	pick := func(r *journal.Run) bool {
		// A failed run that was retried is not counted, and so is no example.
		if of.Has(r) && !c.isRepeated(r) {
			c.Run = r.ID
		}
		return c.Run == identity.UUID{}
	}
	_, err = eachRun(ctx, s.List, q, pick)
	if i := slices.IndexFunc(shared, func(r journal.Run) bool { return r.State == c.State }); i >= 0 {
		c.Run = cmp.Or(c.Run, shared[i].ID)
	}
	// If the last run has just left that state, the newest run of all stands in.
	if err == nil && c.Run == (identity.UUID{}) {
		q.States = ""
		_, err = eachRun(ctx, s.List, q, pick)
	}
	if c.State == journal.RunOK && (c.Doubt != "" || c.Missing > 0) {
		c.State = journal.RunUnknown
	}
	return &c.Batch, err
}

// noteIncomplete records why the counts may be wrong, unless err is nil. Users see only the first reason.
func (c *counter) noteIncomplete(err error) { c.Doubt = cmp.Or(c.Doubt, uncertain.Reason(err)) }

func (c *counter) selects(r *journal.Run) bool { return new(c.Query()).Selects(r) && c.Has(r) }

// isRepeated reports whether r has failed, and a later run of the same owner repeats it.
func (c *counter) isRepeated(r *journal.Run) bool {
	return hasFailed(r) && c.repeats[repeat{r.ID, job.Owner(r.By)}]
}

// add adds the tally t to the counts if its runs belong to the selection. If they are retries of an earlier run, add
// remembers that run, so that its failure can be subtracted later. A tally counts the runs that share a batch, label,
// starter, actor and state.
func (c *counter) add(t *queue.Tally) {
	if !c.selects(runOf(t)) {
		return
	}
	owner := job.Owner(t.By)
	// The batch shows a label, owner or actor only if all of its runs agree.
	c.keepIfSame(&c.Label, t.Label)
	c.keepIfSame(&c.By, owner)
	c.keepIfSame(&c.Actor, t.Actor)
	c.all.Add(t)
	sumOf(c.owners, owner).Add(t)
	*c.Counts.Of(t.State) += t.Runs
	if t.IsRetry() {
		c.repeats[repeat{t.Repeats, owner}] = true
		c.toCorrect[t.Repeats] = true
	}
}

// keepIfSame keeps in *text the value that all tallies so far share, or else "". other is the value of the next tally.
// An empty c.owners marks the first tally, so the caller must update c.owners afterwards.
func (c *counter) keepIfSame(text *string, other string) {
	if len(c.owners) == 0 {
		*text = other
	} else if *text != other {
		*text = ""
	}
}

// correct adjusts the counts for runs whose stored state is misleading. A failed run that was retried no longer counts.
// An unfinished run in silent, whose node does not answer, counts as unknown. A run may have changed its state since
// the tallies were read, so a count of zero is left alone.
func (c *counter) correct(silent map[identity.UUID]bool) {
	// The runs are read in chunks, to bound each request. Counted returns them in the states that the tallies count.
	for ids := range slices.Chunk(slices.Collect(maps.Keys(c.toCorrect)), 4*journal.MaxPage) {
		found, incomplete := c.source.Store.Counted(ids)
		c.noteIncomplete(incomplete)
		for _, r := range found {
			n := c.Counts.Of(r.State)
			// Skip runs outside the requested batch, label or owner, which were never counted.
			if !c.selects(&r) || *n == 0 {
				continue
			}
			switch {
			case c.isRepeated(&r):
				*n--
				c.Repeated++
				// The retry takes this run's place, so the job counts once against the announced size of the batch.
				c.owners[job.Owner(r.By)].Runs--
				// This optional callback learns which failed runs the counts leave out.
				if c.source.Repeated != nil {
					c.source.Repeated(r.ID)
				}
			case silent[r.ID] && !r.IsOver():
				*n--
				c.Counts.Unknown++
			}
		}
	}
}

// addShared counts the runs outside of the batch that its starts have got in place of new ones, and returns them.
func (c *counter) addShared(ctx context.Context) (all []journal.Run, _ error) {
	// As with its size, only all runs that an owner has in a batch share others.
	if !c.IsBatch() || job.Owner(c.OnlyBy) != c.OnlyBy {
		return nil, nil
	}
	hasOwnRuns := len(c.owners) > 0
	if !hasOwnRuns && c.OnlyBy != "" {
		c.By = c.OnlyBy
		sumOf(c.owners, c.OnlyBy)
	}
	for owner, submitted := range c.owners {
		shared, err := runs.SharedByBatch(ctx, c.source.List, c.ID, owner)
		if err != nil {
			return nil, err
		}
		c.Doubt = cmp.Or(c.Doubt, shared.Doubt)
		submitted.Runs += len(shared.Runs)
		all = append(all, shared.Runs...)
	}
	for _, r := range all {
		*c.Counts.Of(r.State)++
		t := queue.TallyOf(&r)
		if hasOwnRuns { // The batch has not begun with a run that others have started.
			t.Since = c.all.Since
		}
		c.all.Add(&t)
	}
	return all, nil
}

// compareSizes counts the jobs that clients announced but did not submit. Each owner announces a separate size, because
// anybody may add to a batch. A client counts as still submitting if it set the size or added a run within [AddPause],
// unless it was stopped.
func (c *counter) compareSizes() {
	for owner, submitted := range c.owners {
		size, sizeAge, incomplete := c.source.Store.Size(c.ID, owner)
		c.noteIncomplete(incomplete)
		c.Size += size.Jobs
		if size.Jobs > submitted.Runs {
			c.Missing += size.Jobs - submitted.Runs
			// The sort key of the newest run holds its creation time, by a clock that may be ahead of ours.
			c.Adding = c.Adding || !size.Stopped && min(sizeAge, time.Since(identity.Born(submitted.Newest)).Abs()) < AddPause
		}
	}
}

// conclude derives the totals and the state of the batch from the counts. list says how far back the history reaches.
// The batch is over only if all runs ended, nothing casts doubt on the counts, and no client is still submitting.
func (c *counter) conclude(list *journal.RunList) {
	// Owners announce how many jobs they will submit in all. compareSizes sets Missing to the shortfall, which is right
	// only if all their runs were counted. IsBatch says that the runs were not filtered by label, a name that users
	// give to runs. OnlyBy filters by submitter, and must be empty or a whole owner: alice, but not alice/bob.
	if c.IsBatch() && job.Owner(c.OnlyBy) == c.OnlyBy {
		c.compareSizes()
	}
	c.Since = c.all.Since
	c.Done = c.Counts.OK + c.Counts.Failed()
	c.Total = c.Done + c.Counts.Open()
	c.Over = c.Done == c.Total && c.Doubt == "" && !c.Adding
	if c.Over {
		c.Ended = c.all.Ended
	}
	switch {
	// If the history may have dropped early runs, the jobs that seem to be missing may in fact have run. The check
	// needs a first run, and the batch's id, which is zero for runs that share only a label.
	case c.Total > 0 && c.ID != identity.UUID{} && MayLackRuns(list, c.ID, c.Since):
		c.Doubt = cmp.Or(c.Doubt, OlderThanHistory(list))
		c.Missing = 0
	// Doubt is the one field that says whether the counts are complete, so it repeats Missing.
	case c.Over && c.Missing > 0:
		c.Doubt = c.Lack()
	}
	// The batch takes the first state that any run is in. outcomes ranks unfinished states first, and success last.
	c.State = journal.RunUnknown
	if i := slices.IndexFunc(outcomes, func(state string) bool { return *c.Counts.Of(state) > 0 }); i >= 0 {
		c.State = outcomes[i]
	}
}

const (
	// clockError is how much the times of a run and of the history may differ in a healthy cluster.
	clockError = 2 * time.Second
	// submitPause is how long a client is taken to pause at most between two runs of a batch.
	submitPause = time.Minute
)

// HasTime reports whether the id of a batch tells when it was made. Clients choose it, and only version 7 does.
func HasTime(batch identity.UUID) bool { return batch[6]>>4 == 7 }

// MayLackRuns reports whether the history that produced list may have dropped early runs of a batch. since is when the
// oldest remaining run was requested.
//
// A batch whose id was made after the start of the history is complete. An older id proves nothing, because clients
// choose ids by their own clocks, so since decides. If the history was trimmed and the id is older, a first run shortly
// after the cut suggests that earlier runs were dropped. If nothing was trimmed, the run must predate the history by
// more than clocks may differ.
func MayLackRuns(list *journal.RunList, batch identity.UUID, since time.Time) bool {
	// list.Oldest is the start of the history, or zero if unknown. Only some ids hold their creation time.
	if list.Oldest.IsZero() || HasTime(batch) && !identity.Born(batch).Before(list.Oldest) {
		return false
	}
	// Trimmed says that a limit on age or size cut the history. submitPause is the longest expected gap between two
	// runs of a batch. An id without a time does not suggest that the batch began before the cut, so it gets no margin.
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
