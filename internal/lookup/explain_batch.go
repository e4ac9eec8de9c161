package lookup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// maxBatchRuns is how many of the newest runs of a batch an explanation reads.
//
// Limit (history): Runs of a batch that `tandem explain` reads: the newest {}. If only older runs have failed, the
// outcome is `unknown`; `tandem wait` reads all.
const maxBatchRuns = 1000

// readBatch returns the runs that decide the outcome of a batch. incomplete says why there may be others.
func (s search) readBatch(id identity.UUID) (all []journal.Run, incomplete error) {
	list := s.Runs(journal.RunQuery{Batch: id, By: s.owner, Limit: maxBatchRuns})
	if !list.More || len(list.Runs) == 0 {
		return list.Runs, uncertain.Because(list.Doubt)
	}
	all, incomplete = list.Runs, uncertain.Because(list.Doubt)
	query := journal.RunQuery{Batch: id, By: s.owner, Before: all[len(all)-1].ID, Limit: 1}
	for _, query.States = range []string{journal.RunRunning, journal.RunQueued, journal.RunUnknown} {
		older := s.Runs(query)
		all = append(all, older.Runs...)
		incomplete = cmp.Or(incomplete, uncertain.Because(older.Doubt))
	}
	// An older failure does not decide, because a run that was not read may repeat it.
	query.States = strings.Join([]string{journal.RunCanceled, journal.RunLost, journal.RunDeadline, journal.RunFailed}, ",")
	failed := s.Runs(query)
	if len(failed.Runs) > 0 {
		return all, uncertain.Errorf("only the newest %d were read, and an older one has not succeeded", maxBatchRuns)
	}
	return all, cmp.Or(incomplete, uncertain.Because(failed.Doubt))
}

// hidesBatch reports whether known has had its id before the batch of the runs all, and has nothing to do with that batch.
// known is a cancel, a request or a trace. Clients choose all these ids, so the later use must not hide the earlier one.
func hidesBatch(known *journal.Explanation, all []journal.Run) bool {
	who := known.Origin
	if isRequest(known) { // The command that adds runs has the id of their batch.
		who = known.Actor
	}
	return !slices.ContainsFunc(all, func(r journal.Run) bool {
		isCanceller := r.State == journal.RunCanceled && r.Canceller.Equal(who)
		isRelated := isCanceller || job.Owner(r.By) == job.Owner(who.Name)
		return isRelated || r.Since.Before(known.Time)
	})
}

// explainBatch explains the batch of the runs all, with the path of the cancel that decides its outcome.
func (s search) explainBatch(all []journal.Run, incomplete error) *journal.Explanation {
	shared, _ := runs.SharedByBatch(context.Background(), s.list, all[0].Batch, job.Owner(all[0].By)) // list does not fail.
	x := describeBatch(slices.Concat(all, shared.Runs), cmp.Or(incomplete, uncertain.Because(shared.Doubt), s.checkSize(all[0].Batch)))
	if x.Outcome == journal.RunCanceled {
		events, _ := s.eventsFor(x.ID) // Without events, the run still says who canceled it.
		if run, err := journal.Explain(events, x.ID); err == nil && run.Of == runs.KindRun && run.Canceller.Equal(x.Canceller) {
			run.Opener = x.Opener
			x = run
			s.countActors(x, events)
		}
		s.addCancelIDs(x)
	}
	if x.Outcome == journal.RunQueued {
		x.Waits = s.waitOfBatch(x.ID)
	}
	x.ID, x.Of = all[0].Batch.String(), runs.KindBatch
	s.listCancels(x, all)
	return x
}

// waitOfBatch returns why the run with that id waits, as a cause for its batch, or nil.
func (s search) waitOfBatch(run string) *journal.Wait {
	found := s.Runs(journal.RunQuery{ID: run, By: s.owner, Limit: 1, Waits: true}).Runs
	if len(found) == 0 || found[0].Waits == nil {
		return nil
	}
	w := *found[0].Waits
	if w.Cause != journal.WaitPaused { // Its other runs may wait for something else.
		w.Text = "run " + journal.Short(found[0].ID) + ": " + w.Text
	}
	return &w
}

// maxCanceledRuns is how many canceled runs of a batch are read to find their cancels.
const maxCanceledRuns = 20 * maxBatchRuns

// listCancels lists in x the cancels that have stopped runs of its batch. all is the result of readBatch.
func (s search) listCancels(x *journal.Explanation, all []journal.Run) {
	if len(all) >= maxBatchRuns {
		list := s.Runs(journal.RunQuery{Batch: all[0].Batch, By: s.owner, States: journal.RunCanceled, Limit: maxCanceledRuns})
		all, x.MoreCancels = list.Runs, list.More
		if slices.ContainsFunc(all, func(r journal.Run) bool { return job.Owner(r.By) != job.Owner(x.Opener.Name) }) {
			x.Opener = identity.ActorID{} // As in describeBatch, which has seen only the newest runs.
		}
	}
	slices.SortFunc(all, func(a, b journal.Run) int { return b.Ended.Compare(a.Ended) })
	for _, r := range all {
		if r.State == journal.RunCanceled {
			x.AddCancel(journal.Cancel{Canceller: r.Canceller, Reason: r.Reason, Time: r.Ended, Runs: 1, Run: r.ID})
		}
	}
	if len(x.Cancels) == 1 && x.Outcome == journal.RunCanceled && !x.MoreCancels {
		x.Cancels = nil
	}
}

// batchOutcomes are the states of runs, in the order in which they decide the outcome of a batch.
var batchOutcomes = []string{
	journal.RunRunning, journal.RunQueued, journal.RunUnknown,
	journal.RunCanceled, journal.RunLost, journal.RunDeadline, journal.RunFailed, journal.RunOK,
}

// describeBatch explains a batch by the run that decides its outcome. incomplete says why all may lack runs.
func describeBatch(all []journal.Run, incomplete error) *journal.Explanation {
	decisive := slices.MinFunc(runs.WithoutRepeated(all), func(a, b journal.Run) int {
		if a.State != b.State {
			return slices.Index(batchOutcomes, a.State) - slices.Index(batchOutcomes, b.State)
		}
		return b.Ended.Compare(a.Ended)
	})
	x := decisive.Explain()
	x.Opener.UUID = decisive.Batch
	owner := job.Owner(decisive.By)
	// Gateways show an explanation to its opener, and anybody may add runs to a batch.
	if slices.ContainsFunc(all, func(r journal.Run) bool { return job.Owner(r.By) != owner }) {
		x.Opener = identity.ActorID{}
	}
	switch {
	case decisive.State == journal.RunOK && incomplete != nil:
		x.Outcome = journal.RunUnknown
		x.Reason = "runs may be missing: " + incomplete.Error()
	case decisive.IsOver() && decisive.State != journal.RunOK && decisive.State != journal.RunCanceled:
		x.Reason = fmt.Sprintf("run %s: %s", journal.Short(decisive.ID), decisive.Reason)
	}
	return x
}

// withBatch returns the explanation of the batch that id names, if there is one. Otherwise it returns x and err, which
// are what events and runs say about id.
func (s search) withBatch(id string, x *journal.Explanation, err error) (*journal.Explanation, error) {
	if !mayBeBatch(x, err) {
		return x, err
	}
	ids, incomplete := s.batchesWithID(id, x)
	if len(ids) > 1 || len(ids) == 1 && isAmbiguous(err) {
		return nil, ambiguousBatches(id, ids, err)
	}
	if len(ids) == 1 && ids[0] != (identity.UUID{}) {
		var all []journal.Run
		all, incomplete = s.readBatch(ids[0])
		isHidden := x != nil && hidesBatch(x, all)
		if len(all) > 0 && !isHidden {
			return s.explainBatch(all, incomplete), nil
		}
	}
	if isUnknown(err) && incomplete != nil {
		err = uncertain.Errorf("%w; it may be a batch: %w", err, incomplete)
	}
	return x, err
}

// mayBeBatch reports whether a batch may take the place of x and err, which are what events and runs say about an id.
// Clients choose the ids of batches, so a batch must not hide a run, a context or an actor.
func mayBeBatch(x *journal.Explanation, err error) bool {
	if err != nil {
		return isUnknown(err) || isAmbiguous(err)
	}
	return x.Of == "cancel" || x.Of == "trace" || isRequest(x)
}

// batchesWithID returns the whole ids that a batch named by id could have. known, which may be nil, is something else
// with that id, and saves the search for its other digits.
func (s search) batchesWithID(id string, known *journal.Explanation) (_ []identity.UUID, incomplete error) {
	var whole identity.UUID
	if known != nil && whole.UnmarshalText([]byte(known.ID)) == nil {
		return []identity.UUID{whole}, nil
	}
	if whole.UnmarshalText([]byte(id)) == nil {
		return []identity.UUID{whole}, nil
	}
	if s.History == nil || !journal.IsID(id) {
		return nil, nil
	}
	return s.History.Batches(id, s.owner)
}

// ambiguousBatches returns the error for an id that fits batches, and what err names if that is ambiguous, too.
func ambiguousBatches(id string, ids []identity.UUID, err error) error {
	all := &journal.AmbiguousError{ID: id}
	for _, batch := range ids {
		all.Matches = append(all.Matches, runs.KindBatch+" "+batch.String())
	}
	if others, ok := errors.AsType[*journal.AmbiguousError](err); ok {
		all.Matches = append(all.Matches, others.Matches...)
	}
	return all
}

// isRequest reports whether x is about a request without a context.
func isRequest(x *journal.Explanation) bool { return x.Of == "actor" && x.Job != identity.UUID{} }

// checkSize returns an error that says which jobs of a batch have no run, or why some may have none.
func (s search) checkSize(batch identity.UUID) error {
	if s.History == nil {
		return nil
	}
	source := batches.Source{List: s.list, Store: s.History}
	b, _ := source.Count(context.Background(), batches.Selection{ID: batch, OnlyBy: s.owner}) // list does not fail.
	if b.Missing > 0 {
		return uncertain.Because(b.Lack())
	}
	return uncertain.Because(b.Doubt)
}
