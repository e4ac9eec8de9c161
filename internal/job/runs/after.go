package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/internal/runproto/attempt"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

const (
	// Limit (runs): Outage that the reading of `job.after` outlasts: {}. It then fails, and the job may be retried.
	afterOutage = 30 * time.Second
	// recordsAtOnce is how many records are asked for at a time.
	recordsAtOnce = 16
	// maxCauses is through how many canceled steps the search for the first error goes back.
	maxCauses = 1000
	// maxRetryHops is how many retries of a retry are followed.
	maxRetryHops = 100
)

// ErrDropped says that a run cannot get all results of the work for which it has waited.
var ErrDropped = errors.New("the history no longer has all that this run has waited for")

var errHidden = job.Refuse(job.CodeNotAllowed, errors.New("the job that has queued this run may not read the work for which it has waited; "+grant.HintOwner))

// isIncomplete reports whether err says that some runs of the work will never be readable.
func isIncomplete(err error) bool { return errors.Is(err, ErrDropped) || errors.Is(err, errHidden) }

// An AfterReader reads the ends of the work for which a run has waited. Client.Me must be the owner of that run.
type AfterReader struct {
	Client  Client
	Awaited *attempt.Awaited
	Cache   *MemberCache
	Room    Room // It may be nil.
}

// Read calls yield for the ends that part selects, in order, except for the first from. part is one of those in package
// attempt, or the id of one run of the work. Unless it is an id, work that has not succeeded yields only its first error.
func (r AfterReader) Read(ctx context.Context, part string, from int, yield func(End) error) error {
	if id, isID := wholeID(part); isID {
		members, err := r.Members(ctx)
		if err != nil || !slices.Contains(members, id) {
			return err
		}
		return r.results(ctx, []identity.UUID{id}, yield)
	}
	if r.Awaited.State != journal.RunOK && from == 0 {
		end, err := r.firstError(ctx, maxCauses)
		if err != nil {
			return err
		}
		if end != nil {
			return yield(*end)
		}
	}
	if part == attempt.PartError {
		return nil
	}
	ids, err := r.selected(ctx, cmp.Or(part, attempt.PartResults))
	if err != nil {
		return err
	}
	return r.results(ctx, ids[min(from, len(ids)):], yield)
}

// selected returns the runs whose results part asks for. The result of a tree is that of its root, and its results are
// those of the descendants, which usually have another type.
func (r AfterReader) selected(ctx context.Context, part string) ([]identity.UUID, error) {
	if part == attempt.PartResult && r.Awaited.IsTree && !r.Awaited.IsHidden {
		return []identity.UUID{r.Awaited.ID}, nil
	}
	if part != attempt.PartResult && part != attempt.PartResults {
		return nil, job.Refuse(job.CodeArgument, fmt.Errorf("part: %.40q: want result, results, error or a whole id", part))
	}
	ids, err := r.members(ctx)
	switch {
	case err != nil:
		return nil, err
	case r.Awaited.IsTree:
		return ids[1:], nil
	case part == attempt.PartResult && len(ids) != 1:
		return nil, job.Refuse(job.CodeArgument, fmt.Errorf("this run has waited for %d runs, so read their results instead of one result", len(ids)))
	}
	return ids, nil
}

// Members returns the runs of the work, as far as the history has them.
func (r AfterReader) Members(ctx context.Context) ([]identity.UUID, error) {
	ids, err := r.members(ctx)
	if isIncomplete(err) {
		return ids, nil
	}
	return ids, err
}

// members returns the runs of the work in order, and a tree's root first. With [ErrDropped], it returns the rest.
func (r AfterReader) members(ctx context.Context) (ids []identity.UUID, err error) {
	if r.Awaited.IsHidden {
		return nil, errHidden
	}
	err = outlast(ctx, func() error {
		a, err := r.locate(ctx)
		if err != nil {
			return err
		}
		key := memberKey{r.Client.Me, a.ID, a.Waiter}
		if ids = r.Cache.get(key); ids != nil {
			return nil
		}
		if a.IsTree || a.IsBatch {
			ids, err = r.search(ctx, a)
		} else {
			ids, err = r.history().membersOf(ctx, a.ID)
		}
		if err == nil {
			r.Cache.put(key, ids)
		}
		return err
	})
	return ids, err
}

// locate returns the work. For a retry, it finds out whether that is a batch, and which run has taken its place.
func (r AfterReader) locate(ctx context.Context) (*attempt.Awaited, error) {
	a := *r.Awaited
	if !a.IsRetry || runopt.IsList(a.ID) {
		return &a, nil
	}
	record, err := r.record(ctx, a.ID)
	a.ID, a.IsBatch = record.Run.ID, record.Run.By == "" && !a.IsTree
	return &a, err
}

// search is members for the batch or tree a.
func (r AfterReader) search(ctx context.Context, a *attempt.Awaited) ([]identity.UUID, error) {
	q := journal.RunQuery{By: r.Client.Me, Limit: math.MaxInt32}
	if a.IsTree {
		q.Tree = a.ID
	} else {
		q.Batch = a.ID
	}
	list, err := r.listEnded(ctx, q)
	if err != nil {
		return nil, err
	}
	sharesNone := a.State == journal.RunOK && a.Shared == 0 && !a.IsRetry
	if !a.IsTree && !sharesNone {
		shared, err := SharedByBatch(ctx, r.listEnded, a.ID, r.Client.Me)
		if shared.Doubt != "" && a.State == journal.RunLost { // The lack of a shared run may be why, and does not pass.
			ids, _ := membersIn(&list, a) // They are incomplete in any case.
			return ids, fmt.Errorf("%w: %s", ErrDropped, shared.Doubt)
		}
		if err != nil {
			return nil, err
		}
		a.Jobs += addShared(&list, shared.Runs, a)
	}
	isOpen := func(run journal.Run) bool { return !run.IsOver() && run.ID != a.Waiter }
	if i := slices.IndexFunc(list.Runs, isOpen); i >= 0 && a.IsRetry { // It may still add runs.
		return nil, notEndedError(list.Runs[i].ID)
	}
	return membersIn(&list, a)
}

// listEnded is [Client.List], but fails if the list may lack a run that has ended.
func (r AfterReader) listEnded(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
	list, err := r.Client.List(ctx, q)
	if err == nil && list.Doubt != "" {
		err = uncertain.Errorf("runs may be missing: %s", list.Doubt)
	}
	return list, err
}

// addShared adds to list, which has the own runs of the batch a, those shared ones that the wait has covered. It returns
// how many the list must have.
func addShared(list *journal.RunList, shared []journal.Run, a *attempt.Awaited) int {
	if !a.IsRetry { // An open one has come after the wait, or waits for a.Waiter. But it may stand for a failure.
		shared = slices.DeleteFunc(shared, func(run journal.Run) bool {
			mayHideFailure := a.State != journal.RunOK && run.Repeats != identity.UUID{}
			return !run.IsOver() && !mayHideFailure
		})
	}
	if a.Shared > 0 && len(shared) > a.Shared { // The others have ended after the wait.
		slices.SortFunc(shared, func(x, y journal.Run) int { return x.Ended.Compare(y.Ended) })
		shared = shared[:a.Shared]
	}
	for _, run := range shared {
		run.Repeats = identity.UUID{} // It takes no other run's place in this batch.
		list.Runs = append(list.Runs, run)
	}
	if len(shared) > 0 {
		slices.SortStableFunc(list.Runs, func(x, y journal.Run) int { return y.Since.Compare(x.Since) })
	}
	return a.Shared
}

// membersIn returns the runs of the batch or tree a in list, the oldest first. A retry takes the place of the run that it
// repeats, unless that has succeeded.
func membersIn(list *journal.RunList, a *attempt.Awaited) (ids []identity.UUID, _ error) {
	var since time.Time // No run of a has ended before.
	if a.IsTree {
		ids = append(ids, a.ID)
	}
	place, hasSucceeded := make(map[identity.UUID]int), make(map[identity.UUID]bool)
	for _, run := range slices.Backward(list.Runs) {
		if a.IsTree && run.ID == a.ID {
			since = run.Since
			if run.Attempts == nil {
				since = cmp.Or(run.Begun, since)
			}
			continue
		}
		if run.ID == a.Waiter { // A tree may share the run that waits for it.
			continue
		}
		if a.IsBatch && since.IsZero() {
			since = run.Since
		}
		i, isRetry := place[run.Repeats]
		if !isRetry {
			i, ids = len(ids), append(ids, run.ID)
		} else if !hasSucceeded[ids[i]] {
			ids[i] = run.ID
		}
		place[run.ID], hasSucceeded[run.ID] = i, run.State == journal.RunOK
	}
	switch {
	case len(ids) < a.Jobs:
		return ids, fmt.Errorf("%w: %d of %d runs are missing", ErrDropped, a.Jobs-len(ids), a.Jobs)
	case a.Jobs > 0: // Further ones were added after the wait.
		return ids[:a.Jobs], nil
	case since.IsZero(), list.Trimmed && since.Before(list.Oldest):
		return ids, fmt.Errorf("%w: it reaches back to %s", ErrDropped, list.Oldest.Format(time.RFC3339))
	}
	return ids, nil
}

// results yields the ends of ids, up to the first that is no success.
func (r AfterReader) results(ctx context.Context, ids []identity.UUID, yield func(End) error) error {
	for some := range slices.Chunk(ids, recordsAtOnce) {
		records, err := r.records(ctx, some)
		if err != nil {
			return err
		}
		for i := range records {
			end, err := r.endOf(ctx, &records[i])
			if err == nil {
				err = yield(end)
			}
			if err != nil || end.Run.State != journal.RunOK {
				return err
			}
		}
	}
	return nil
}

// history returns the client that reads records. Only registrars with a history let a run wait, so if none answers, that
// is an outage, and says nothing about a record.
func (r AfterReader) history() Client {
	r.Client.needsHistory = true
	return r.Client
}

// records reads the records of ids at once.
func (r AfterReader) records(ctx context.Context, ids []identity.UUID) ([]journal.RunRecord, error) {
	records := make([]journal.RunRecord, len(ids))
	var group errgroup.Group
	for i, id := range ids {
		group.Go(func() error {
			return outlast(ctx, func() (err error) {
				records[i], err = r.record(ctx, id)
				return err
			})
		})
	}
	return records, group.Wait()
}

// record reads the record of a run. That of an unknown run has only its id. For a retry, the latest retry of a failed run
// takes its place, so that a chain can be retried step by step.
func (r AfterReader) record(ctx context.Context, id identity.UUID) (record journal.RunRecord, err error) {
	for range maxRetryHops {
		record, err = r.history().Record(ctx, journal.Run{ID: id})
		if !journal.IsOwnedBy(record.Run.By, r.Client.Me) {
			return journal.RunRecord{Run: journal.Run{ID: id}}, err
		}
		if !r.Awaited.IsRetry || record.Run.State == journal.RunOK {
			break
		}
		if id, err = r.history().RetryOf(ctx, record.Run); id == (identity.UUID{}) {
			break
		}
	}
	return record, err
}

// endOf returns the end of the run of record. A large result is stored beside the record, and what the history lacks
// may still be on a node.
func (r AfterReader) endOf(ctx context.Context, record *journal.RunRecord) (end End, err error) {
	id := record.Run.ID
	if record.Run.By == "" {
		return end, fmt.Errorf("%w: run %v is missing", ErrDropped, id)
	}
	if run, hasEnd := recordedRun(record.Run, *record); hasEnd && !record.NoResult && run.State == journal.RunOK {
		return End{Run: run, Result: record.Result}, nil
	}
	for begun := time.Now(); ; {
		err = outlast(ctx, func() (err error) {
			end, err = r.readEnd(ctx, id)
			return err
		})
		switch {
		case err != nil, end.Run.State != journal.RunOK, !end.NoResult:
			return end, err
		// After a restart of all machines, this step may begin before the machine that has the result is back.
		case time.Since(begun) > awaitCopy || !r.mayGetCopy(ctx, record):
			return end, fmt.Errorf("%w: run %v has succeeded, but its result is no longer kept", ErrDropped, id)
		case sleep.For(ctx, copyPause) != nil:
			return end, context.Cause(ctx)
		}
	}
}

// readEnd returns the end of the run id. Unlike other readers, it does without a node that is just leaving.
func (r AfterReader) readEnd(ctx context.Context, id identity.UUID) (End, error) {
	run, err := r.Client.Find(ctx, id.String())
	if err != nil {
		return End{}, err
	}
	if !run.IsOver() { // Or else this registrar is behind.
		return End{}, notEndedError(id)
	}
	a := Attacher{Node: r.Client.Node, Me: r.Client.Me, Room: r.Room}
	end, err := a.Await(ctx, run, 0)
	if err == nil {
		return end, nil
	}
	if kept, _ := a.withLargeResult(ctx, End{Run: run, NoResult: true}); !kept.NoResult {
		return kept, nil
	}
	return end, err
}

// notEndedError is about a run that has joined a batch or a tree after the wait, or for which a retry has not waited.
func notEndedError(id identity.UUID) error {
	return uncertain.Errorf("the earlier run %v has not ended; wait for its end, and then retry this run", id)
}

// firstError returns the end of the first run that has not succeeded, or nil if retries have replaced all of those. If that
// run was canceled because of the work for which it waited in turn, the search goes back by up to depth such steps.
func (r AfterReader) firstError(ctx context.Context, depth int) (*End, error) {
	ids, incomplete := r.members(ctx)
	if incomplete != nil && !isIncomplete(incomplete) {
		return nil, incomplete
	}
	for some := range slices.Chunk(ids, recordsAtOnce) {
		records, err := r.records(ctx, some)
		if err != nil {
			return nil, err
		}
		for i := range records {
			if records[i].Run.State == journal.RunOK {
				continue
			}
			end, err := r.endOf(ctx, &records[i])
			if errors.Is(err, ErrDropped) {
				incomplete = err
			} else if err != nil || end.Run.State != journal.RunOK {
				return r.causeOf(ctx, &end, &records[i], depth), err
			}
		}
	}
	if r.Awaited.State == "" {
		return nil, incomplete
	}
	if a := r.Awaited; incomplete != nil || a.State == journal.RunLost { // The dispatcher's summary is all that is left.
		return &End{Run: journal.Run{ID: a.ID, State: a.State, Reason: a.Reason}}, nil
	}
	return nil, nil
}

// causeOf returns the error for which the run of end was canceled while it waited, and otherwise end itself.
func (r AfterReader) causeOf(ctx context.Context, end *End, record *journal.RunRecord, depth int) *End {
	run := &end.Run
	kind := run.CanceledAfter
	if kind == "" || !run.Begun.IsZero() || depth == 0 {
		return end
	}
	// An old record has only its reason, which any canceller can give. So only the record says what the run might have read.
	var o options
	if run.After == (identity.UUID{}) || json.Unmarshal(record.Options, &o) != nil || o.HideResults {
		return end
	}
	r.Awaited = &attempt.Awaited{ID: run.After, Waiter: run.ID, IsTree: o.AfterTree, IsBatch: kind == KindBatch}
	if cause, err := r.firstError(ctx, depth-1); err == nil && cause != nil {
		return cause
	}
	return end
}

// outlast repeats try for a while, as long as the cluster cannot answer.
func outlast(ctx context.Context, try func() error) error {
	for begun := time.Now(); ; {
		err := try()
		mayPass := errors.Is(err, cluster.ErrUnreachable) || errors.Is(err, cluster.ErrBusy) || errors.As(err, new(*cluster.LinkLost))
		if !mayPass || time.Since(begun) > afterOutage || sleep.For(ctx, findPause) != nil {
			return err
		}
	}
}

// membersOf returns the runs in a list of c.Me. Any other id stands for itself.
func (c Client) membersOf(ctx context.Context, id identity.UUID) ([]identity.UUID, error) {
	if !runopt.IsList(id) {
		return []identity.UUID{id}, nil
	}
	record, err := c.recordAt(ctx, queue.ListRecordID(id, c.Me), journal.Run{})
	members := queue.SplitIDs(record.Result)
	if err == nil && runopt.ListID(members) != id {
		return nil, fmt.Errorf("%w: the list of those runs is missing", ErrDropped)
	}
	return members, err
}

// SomeOpen returns a few runs of an awaited list that have not ended, the first last. After an error it returns fewer.
func (c Client) SomeOpen(ctx context.Context, list identity.UUID, by string) (open []journal.Run) {
	a, _ := c.queueClient().Try(ctx, &queue.Tree{Root: list, By: by})
	for _, id := range slices.Backward(a.Members) {
		if run, err := c.Find(ctx, id.String()); err == nil && !run.IsOver() {
			open = append(open, run)
		}
	}
	return open
}
