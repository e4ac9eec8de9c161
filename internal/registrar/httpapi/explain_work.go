package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/uncertain"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/journal"
)

// This file explains ids of which events say nothing: batches, jobs that wait, and calls that have not ended.

// maxBatchRuns is how many of the newest runs of a batch an explanation reads.
//
// Limit (history): Runs of a batch that `tandem explain` reads: the newest {}. If only older runs have failed, the
// outcome is `unknown`; `tandem wait` reads all.
const maxBatchRuns = 1000

// readBatch returns the runs that decide the outcome of a batch. doubt says why there may be others.
func (s *Server) readBatch(id identity.UUID) (all []journal.Run, doubt string) {
	list := s.findRuns(journal.RunQuery{Batch: id, By: s.explainsFor, Limit: maxBatchRuns})
	if !list.More || len(list.Runs) == 0 {
		return list.Runs, list.Doubt
	}
	all, doubt = list.Runs, list.Doubt
	query := journal.RunQuery{Batch: id, By: s.explainsFor, Before: all[len(all)-1].ID, Limit: 1}
	for _, query.States = range []string{journal.RunRunning, journal.RunQueued, journal.RunUnknown} {
		older := s.findRuns(query)
		all = append(all, older.Runs...)
		doubt = cmp.Or(doubt, older.Doubt)
	}
	// An older failure does not decide, because a run that was not read may repeat it.
	query.States = strings.Join([]string{journal.RunCanceled, journal.RunLost, journal.RunDeadline, journal.RunFailed}, ",")
	failed := s.findRuns(query)
	if len(failed.Runs) > 0 {
		return all, fmt.Sprintf("only the newest %d were read, and an older one has not succeeded", maxBatchRuns)
	}
	return all, cmp.Or(doubt, failed.Doubt)
}

// hidesBatch reports whether known has had its id before the batch of the runs all, and has nothing to do with that batch.
// known is a cancel, a request or a trace. Clients choose all these ids, so the later use must not hide the earlier one.
func hidesBatch(known *journal.Explanation, all []journal.Run) bool {
	who := known.Origin
	if isRequest(known) { // The command that adds runs has the id of their batch.
		who = known.Actor
	}
	return !slices.ContainsFunc(all, func(r journal.Run) bool {
		return r.Since.Before(known.Time) || job.Owner(r.By) == job.Owner(who.Name) || r.State == journal.RunCanceled && r.Canceller.Equal(who)
	})
}

// explainBatch explains the batch of the runs all, with the path of the cancel that decides its outcome.
func (s *Server) explainBatch(all []journal.Run, doubt string) *journal.Explanation {
	x := describeBatch(all, cmp.Or(doubt, s.lackOf(all[0].Batch)))
	if x.Outcome == journal.RunCanceled {
		events, _ := s.eventsFor(x.ID) // Without events, the run still says who canceled it.
		if run, err := journal.Explain(events, x.ID); err == nil && run.Of == runs.KindRun && run.Canceller.Equal(x.Canceller) {
			run.Opener = x.Opener
			x = run
		}
	}
	if x.Outcome == journal.RunQueued {
		x.Waits = s.waitOfBatch(x.ID)
	}
	x.ID, x.Of = all[0].Batch.String(), runs.KindBatch
	s.listCancels(x, all)
	return x
}

// waitOfBatch returns why the run with that id waits, as a cause for its batch, or nil.
func (s *Server) waitOfBatch(run string) *journal.Wait {
	found := s.findRuns(journal.RunQuery{ID: run, By: s.explainsFor, Limit: 1, Waits: true}).Runs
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
func (s *Server) listCancels(x *journal.Explanation, all []journal.Run) {
	if len(all) >= maxBatchRuns {
		list := s.findRuns(journal.RunQuery{Batch: all[0].Batch, By: s.explainsFor, States: journal.RunCanceled, Limit: maxCanceledRuns})
		all, x.MoreCancels = list.Runs, list.More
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

// describeBatch explains a batch by the run that decides its outcome. doubt says why all may lack runs.
func describeBatch(all []journal.Run, doubt string) *journal.Explanation {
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
	case decisive.State == journal.RunOK && doubt != "":
		x.Outcome = journal.RunUnknown
		x.Reason = "runs may be missing: " + doubt
	case decisive.IsOver() && decisive.State != journal.RunOK && decisive.State != journal.RunCanceled:
		x.Reason = fmt.Sprintf("run %s: %s", journal.Short(decisive.ID), decisive.Reason)
	}
	return x
}

// withBatch returns the explanation of the batch that id names, if there is one. Otherwise it returns x and err, which
// are what events and runs say about id.
func (s *Server) withBatch(id string, x *journal.Explanation, err error) (*journal.Explanation, error) {
	var batches []identity.UUID
	var whole identity.UUID
	var doubt string
	switch {
	// Clients choose the ids of batches, so a batch must not hide a run, a context or an actor.
	case err == nil && x.Of != "cancel" && x.Of != "trace" && !isRequest(x), err != nil && !isUnknown(err) && !isAmbiguous(err):
	case err == nil && whole.UnmarshalText([]byte(x.ID)) == nil, whole.UnmarshalText([]byte(id)) == nil:
		batches = append(batches, whole)
	case s.cfg.History != nil && journal.IsID(id):
		found, incomplete := s.cfg.History.Batches(id, s.explainsFor)
		batches, doubt = found, uncertain.Reason(incomplete)
	}
	if len(batches) > 1 || len(batches) == 1 && isAmbiguous(err) {
		return nil, ambiguousBatches(id, batches, err)
	}
	if len(batches) == 1 && batches[0] != (identity.UUID{}) {
		var all []journal.Run
		if all, doubt = s.readBatch(batches[0]); len(all) > 0 && (x == nil || !hidesBatch(x, all)) {
			return s.explainBatch(all, doubt), nil
		}
	}
	if isUnknown(err) && doubt != "" {
		err = uncertain.Errorf("%w; it may be a batch: %s", err, doubt)
	}
	return x, err
}

// ambiguousBatches returns the error for an id that fits batches, and what err names if that is ambiguous, too.
func ambiguousBatches(id string, batches []identity.UUID, err error) error {
	all := &journal.AmbiguousError{ID: id}
	for _, batch := range batches {
		all.Matches = append(all.Matches, runs.KindBatch+" "+batch.String())
	}
	if others, ok := errors.AsType[*journal.AmbiguousError](err); ok {
		all.Matches = append(all.Matches, others.Matches...)
	}
	return all
}

// isRequest reports whether x is about a request without a context.
func isRequest(x *journal.Explanation) bool { return x.Of == "actor" && x.Job != identity.UUID{} }

// locateTimeout is a little longer than the search of a registrar among all nodes.
const locateTimeout = 3 * time.Second

// explainRunning asks the nodes for work with an id that no event names. unknown is the error if there is none.
func (s *Server) explainRunning(ctx context.Context, id string, unknown error) (*journal.Explanation, error) {
	if s.cfg.Locate == nil || !journal.IsID(id) {
		return nil, unknown
	}
	ctx, stop := context.WithTimeout(ctx, locateTimeout)
	defer stop()
	found, err := s.locate(ctx, id)
	switch {
	case isAmbiguous(err):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w; it may still run or wait, because the nodes could not be asked: %w", unknown, err)
	case len(found.Targets) == 0 && len(found.Silent) > 0:
		return nil, fmt.Errorf("%w; it may still run or wait on node %v, which does not answer", unknown, found.Silent[0])
	case len(found.Targets) == 0 && found.Doubt != "":
		return nil, fmt.Errorf("%w; it may still run or wait: %s", unknown, found.Doubt)
	case len(found.Targets) == 0:
		return nil, unknown
	}
	t := found.Targets[0]
	if t.Context == (identity.UUID{}) {
		return &journal.Explanation{ID: t.Actor.UUID.String(), Of: "actor", Job: t.Opener.UUID, Actor: t.Actor, Outcome: journal.OutcomeRunning}, nil
	}
	x := &journal.Explanation{ID: t.Context.String(), Of: "context", Actor: t.Actor, Endpoint: t.Endpoint, Opener: t.Opener, Outcome: journal.OutcomeRunning}
	digits := strings.NewReplacer("-", "")
	if !strings.HasSuffix(digits.Replace(x.ID), digits.Replace(strings.ToLower(id))) {
		x.Job = t.Opener.UUID
	}
	return x, nil
}

// addSilentNodes adds to the reason of an unknown run when it will be settled, and how to do that now. It does the same
// for the unknown runs of a batch in which nothing else runs.
func (s *Server) addSilentNodes(x *journal.Explanation) {
	q := journal.RunQuery{By: s.explainsFor, States: journal.RunUnknown, Limit: maxBatchRuns}
	switch {
	case x.Outcome != journal.RunUnknown && (x.Of != runs.KindBatch || x.Outcome != journal.RunQueued):
		return
	case x.Of == runs.KindRun:
		q.ID = x.ID
	case x.Of != runs.KindBatch || q.Batch.UnmarshalText([]byte(x.ID)) != nil:
		return
	}
	// Clients show a reason as it is, so it needs the whole command.
	forTandem := strings.NewReplacer("registrar declare-dead --node ", "tandem evict --dead ").Replace
	texts := queue.DescribeSilent(queue.SilentNodesOf(s.findRuns(q).Runs), time.Now(), forTandem)
	if x.Reason != "" {
		texts = slices.Insert(texts, 0, x.Reason)
	}
	x.Reason = strings.Join(texts, "; ")
}
