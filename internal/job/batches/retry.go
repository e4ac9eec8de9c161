package batches

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/lease"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// The kinds of runs that are repeated only on request.
const (
	AlsoLost     = "lost"     // Unless it has certainly not begun.
	AlsoCanceled = "canceled" // Unless only the stop of its node has done that.
	AlsoReplaced = "replaced"
)

// Optional lists the values for [Retry.Also].
var Optional = []string{AlsoLost, AlsoCanceled, AlsoReplaced}

// A Retry says how to queue the failed runs of a batch again.
type Retry struct {
	Also      []string          `json:"also,omitempty" enum:"lost,canceled,replaced" doc:"Also repeat runs that were lost and may have begun, that were canceled, or that a newer run of their group has replaced."`
	Env       map[string]string `json:"env,omitempty" doc:"The values of variables, which an ended run does not keep. A run gets those that it had."`
	EnvBase64 map[string][]byte `json:"env_base64,omitempty" doc:"More of them, for values that are not UTF-8."`
	NoInput   bool              `json:"no_input,omitempty" doc:"Repeat runs that had input, or may have had some, with an empty input."`
	DryRun    bool              `json:"dry_run,omitempty" doc:"Only say what would be queued."`
}

// Retried is the result of a [Retry].
type Retried struct {
	Selection
	Outcome
}

// An Outcome says what has become of the runs that were to be retried.
type Outcome struct {
	Queued   int            `json:"queued" doc:"How many runs this request has queued."`
	Drained  int            `json:"drained,omitempty" doc:"How many of these repeat a run that only the stop of its node had canceled."`
	Repeated int            `json:"repeated" doc:"How many failed runs another run repeats already."`
	LeftOut  map[string]int `json:"left_out,omitempty" doc:"How many runs were left alone, by the value of also that would repeat them."`
	Skipped  int            `json:"skipped" doc:"How many runs should have been repeated, and could not be."`
	Reasons  []SkippedRun   `json:"reasons,omitempty" doc:"The first 100 of these."`
	Unused   []string       `json:"unused,omitempty" doc:"The variables of the request that none of the runs had."`
}

// A SkippedRun says why a run was not repeated.
type SkippedRun struct {
	Run identity.UUID `json:"run"`
	Why string        `json:"why"`
}

const maxReasons = 100

// Check returns an error that matches [ErrInvalid] if r is wrong.
func (r *Retry) Check() error {
	for _, kind := range r.Also {
		if !slices.Contains(Optional, kind) {
			return errorf(ErrInvalid, "%.40q is not one of %s", kind, strings.Join(Optional, ", "))
		}
	}
	return nil
}

// Retry queues a new run for each failed run of s that was not retried yet. If s has runs of several owners, it takes
// only those of the caller, me. Environment variables may be secrets, so they go to another owner's runs only if s
// names that owner. Retry may be called again after an error, and by several callers at once.
func (c Client) Retry(ctx context.Context, s Selection, me string, r Retry) (Retried, error) {
	if err := r.Check(); err != nil {
		return Retried{}, err
	}
	if s.ID == (identity.UUID{}) {
		return Retried{}, errorf(ErrInvalid, "only the runs of a batch can be repeated, and those with the %s have none", s.Name())
	}
	f, err := findFailures(ctx, c.List, s, me)
	if err != nil {
		return Retried{}, err
	}
	// s.OnlyBy is the owner that the caller named, if any. Users may select a batch by label or by id, and clients
	// choose the ids. So another owner could get the secrets with an id that looks like the label of the caller's
	// batch.
	if len(r.Env)+len(r.EnvBase64) > 0 && s.OnlyBy == "" && slices.ContainsFunc(f.runs, func(old failure) bool { return old.owner != me }) {
		return Retried{}, errorf(ErrAmbiguous, "%s has runs of another owner; name that owner to give them variables", s.Name())
	}
	x := c.newRetrier(r)
	x.result.Repeated = f.repeated
	if err = x.repeatAll(ctx, f.runs); err != nil {
		err = fmt.Errorf("%d runs of %s were queued again, and others are left: %w", x.result.Queued, s.Name(), err)
	}
	return Retried{f.Selection, x.result}, err
}

// FailedRuns collects runs for [Client.RetryAll]. The zero value is empty.
type FailedRuns struct{ all []failure }

// Add adds an ended run.
func (f *FailedRuns) Add(run *journal.Run) { f.all = append(f.all, failureOf(run)) }

// RetryAll queues a new run for each of failed, the oldest first. They may belong to any batches and owners. But
// variables may be secrets, so with these all runs must belong to owner.
func (c Client) RetryAll(ctx context.Context, failed FailedRuns, owner string, r Retry) (Outcome, error) {
	if len(r.Env)+len(r.EnvBase64) > 0 && slices.ContainsFunc(failed.all, func(f failure) bool { return f.owner != job.Owner(owner) }) {
		return Outcome{}, errorf(ErrInvalid, "some of the runs belong to another owner; name one owner to give them variables")
	}
	slices.SortFunc(failed.all, func(a, b failure) int { return slices.Compare(a.run[:], b.run[:]) })
	x := c.newRetrier(r)
	if err := x.repeatAll(ctx, failed.all); err != nil {
		return x.result, fmt.Errorf("%d runs were queued again, and others are left: %w", x.result.Queued, err)
	}
	return x.result, nil
}

// RetryRun queues the job of an ended run again, as a new run of the same owner. isNew is false if an earlier request
// has done that. The error is a [*runs.NotKeptError] if the history lacks a part of the request.
func (c Client) RetryRun(ctx context.Context, run journal.Run, r Retry) (again journal.Run, isNew bool, err error) {
	short := journal.Short(run.ID)
	switch {
	case r.DryRun:
		return again, false, errorf(ErrInvalid, "only the retry of a batch has a dry run")
	// Nobody knows whether such a run has ended, for example because its node does not answer.
	case runs.IsInDoubt(&run):
		return again, false, errorf(ErrInvalid, "run %s cannot be repeated, because it may go on: %s", short, run.Reason)
	case !run.IsOver():
		return again, false, errorf(ErrInvalid, "run %s is still %s; wait for its end, or cancel it", short, run.State)
	}
	x := c.newRetrier(r)
	if err := x.readLimit(ctx, ownedBatch{run.Batch, job.Owner(run.By)}); err != nil {
		return again, false, err
	}
	// A run is retried only once. If that happened before, the queue returns the earlier retry, with another id.
	id := identity.New()
	if again, _, err = x.queue(ctx, run.ID, id); err != nil {
		return journal.Run{}, false, fmt.Errorf("repeat run %s: %w", short, err)
	}
	return again, again.ID == id, nil
}

// failures are the failed runs of a selection that no other run repeats.
type failures struct {
	Selection
	runs     []failure // The oldest first.
	repeated int       // The number of the other failed runs.
}

// A failure is what [Client.Retry] keeps in memory of a failed run.
type failure struct {
	repeat
	batch     identity.UUID
	kind      string // One of Optional, or empty.
	hasGroup  bool
	isDrained bool
	mayGoOn   string // Why it may not have ended.
}

// findFailures returns the failed runs of s that were not retried yet, the oldest first. If s has several owners, it
// returns only the runs of me. It reads the whole batch, and fails if the list may be incomplete, because a missing run
// could be a retry.
func findFailures(ctx context.Context, list runs.Lister, s Selection, me string) (failures, error) {
	f := failures{Selection: s}
	isRepeated, isOwner := make(map[repeat]bool), make(map[string]bool)
	listAll := func(ctx context.Context, q journal.RunQuery) (journal.RunList, error) {
		return runs.ListAll(ctx, list, q)
	}
	_, err := eachRun(ctx, listAll, journal.RunQuery{Batch: s.ID, Limit: journal.MaxPage}, func(r *journal.Run) bool {
		owner := job.Owner(r.By)
		// r.Repeats is the run that r retries. That counts only for a run of the same owner, and never for r itself.
		if r.Repeats != (identity.UUID{}) && r.Repeats != r.ID {
			isRepeated[repeat{r.Repeats, owner}] = true
		}
		if q := s.Query(); q.Selects(r) {
			isOwner[owner] = true
			if hasFailed(r) {
				f.runs = append(f.runs, failureOf(r))
			}
		}
		return true
	})
	if err != nil {
		return f, err
	}
	// Anybody may add runs to a batch, and must not receive the secret environment variables of a retry that way.
	if len(isOwner) > 1 {
		if !isOwner[me] {
			return f, errorf(ErrAmbiguous, "%s has runs of several owners; name one of them", s.Name())
		}
		f.OnlyBy = me
		f.runs = slices.DeleteFunc(f.runs, func(r failure) bool { return r.owner != me })
	}
	all := len(f.runs)
	f.runs = slices.DeleteFunc(f.runs, func(r failure) bool { return isRepeated[r.repeat] })
	f.repeated = all - len(f.runs)
	slices.Reverse(f.runs)
	return f, nil
}

// failureOf summarizes the failed run r. It sets kind if r is retried only on request: a lost run may have done its
// work, and a canceled run was stopped on purpose, as was one that a newer run of its group replaced. That does not
// apply to a run that never started, or that only the drain of its node canceled.
func failureOf(r *journal.Run) failure {
	f := failure{repeat: repeat{r.ID, job.Owner(r.By)}, batch: r.Batch, hasGroup: r.Group != "", isDrained: r.Drained}
	switch {
	case r.State == journal.RunLost && !r.NeverBegun:
		f.kind = AlsoLost
	case r.Replaced:
		f.kind = AlsoReplaced
	case r.State == journal.RunCanceled && !r.Drained:
		f.kind = AlsoCanceled
	}
	// If it is uncertain that r has ended, mayGoOn holds the reason for skipping its retry.
	if runs.IsInDoubt(r) {
		f.mayGoOn = "it may go on: " + r.Reason
	}
	return f
}

// A retrier carries out one [Retry].
type retrier struct {
	Retry
	client  runs.Client
	env     map[string]string
	batches *queue.Client
	atOnce  map[ownedBatch]int // The limit that each batch has now, or zero. That of an earlier run must not replace it.

	mu     sync.Mutex // Guards the fields below.
	result Outcome
	isUsed map[string]bool // By the name of a variable.
}

// An ownedBatch is the runs of one owner in a batch, which share a concurrency limit.
type ownedBatch struct {
	id    identity.UUID
	owner string
}

func (c Client) newRetrier(r Retry) *retrier {
	x := &retrier{
		Retry: r, client: runs.Client{Node: c.node}, env: make(map[string]string), batches: c.Queue, atOnce: make(map[ownedBatch]int),
		result: Outcome{LeftOut: make(map[string]int)}, isUsed: make(map[string]bool),
	}
	maps.Copy(x.env, r.Env)
	// Decoding the request has already turned these values into raw bytes.
	for name, text := range r.EnvBase64 {
		x.env[name] = string(text)
	}
	return x
}

// readLimit reads the current concurrency limit of b from the queue, so that the new runs do not restore an older one.
func (x *retrier) readLimit(ctx context.Context, b ownedBatch) error {
	if _, isRead := x.atOnce[b]; isRead || b.id == (identity.UUID{}) {
		return nil
	}
	// An empty change only reads. ErrNotFound means that the queue has no run of the batch, and so no limit.
	open, err := x.batches.ChangeBatch(ctx, queue.BatchChange{ID: b.id, Owner: b.owner})
	if err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return err
	}
	x.atOnce[b] = open.Limit
	return nil
}

// repeatAll retries the given runs concurrently, and collects the outcome in x.result. An error that is not specific to
// one run stops further retries.
func (x *retrier) repeatAll(ctx context.Context, all []failure) error {
	for _, f := range all {
		if err := x.readLimit(ctx, ownedBatch{f.batch, f.owner}); err != nil {
			return err
		}
	}
	g, untilFailure := errgroup.WithContext(ctx)
	g.SetLimit(maxAtOnce)
	inOrder := make(chan struct{}, 1)
	for _, f := range all {
		if untilFailure.Err() != nil {
			break
		}
		// kind is set if the run was lost and may have done its work, or was stopped on purpose, by a cancel or by a
		// newer run. Such a run is retried only if the request names its kind.
		if f.kind != "" && !slices.Contains(x.Also, f.kind) {
			x.result.LeftOut[f.kind]++ // No other goroutine uses this map.
			continue
		}
		if f.hasGroup {
			// The runs of a group take turns in the order of their arrival, so they are queued one at a time.
			inOrder <- struct{}{}
		}
		// Ids sort by time, so creating them outside the goroutines keeps the order of the runs.
		id := identity.New()
		g.Go(func() error {
			if f.hasGroup {
				defer func() { <-inOrder }()
			}
			return x.repeat(ctx, f, id) // With ctx, so that one failure does not interrupt the other requests.
		})
	}
	err := cmp.Or(g.Wait(), context.Cause(ctx))
	slices.SortFunc(x.result.Reasons, func(a, b SkippedRun) int { return slices.Compare(a.Run[:], b.Run[:]) })
	// The user is told of supplied environment variables that no run had. Without new runs, that would be all of them.
	for _, name := range slices.Sorted(maps.Keys(x.env)) {
		if !x.isUsed[name] && x.result.Queued > 0 {
			x.result.Unused = append(x.result.Unused, name)
		}
	}
	return err
}

// repeat queues the job of f as a new run with the given id, and counts the outcome. A run that may still be working,
// or that cannot be retried for a reason of its own, is skipped, so that the others can proceed. If the queue returns
// another id, another request has already retried the run.
func (x *retrier) repeat(ctx context.Context, f failure, id identity.UUID) error {
	if f.mayGoOn != "" {
		x.skip(f, f.mayGoOn)
		return nil
	}
	run, spec, err := x.queue(ctx, f.run, id)
	switch {
	// In order: the history lacks part of the request, the actor's name might now lead to another actor, an unfinished
	// run has the same deduplication key, the work that the run depends on is no longer known, its actor or endpoint is
	// gone, or it is forbidden.
	case errors.As(err, new(*runs.NotKeptError)), errors.Is(err, errEntity), errors.Is(err, errUnique), errors.Is(err, errAfter),
		errors.Is(err, cluster.ErrNotFound), errors.Is(err, cluster.ErrNoEndpoint), job.IsNotAllowed(err), queue.IsRefused(err, queue.NotAllowed):
		x.skip(f, err.Error())
		return nil
	case err != nil:
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if run.ID == id {
		x.result.Queued++
		// The old run was canceled only because its node shut down.
		if f.isDrained {
			x.result.Drained++
		}
	} else {
		x.result.Repeated++
	}
	// The result later lists the supplied environment variables that no run used.
	if spec.Program != nil {
		for name := range spec.Program.Env {
			x.isUsed[name] = true
		}
	}
	return nil
}

// skip counts f as not retried. Only the first maxReasons reasons are kept, to bound the size of the answer.
func (x *retrier) skip(f failure, why string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.result.Skipped++
	if len(x.result.Reasons) < maxReasons {
		x.result.Reasons = append(x.result.Reasons, SkippedRun{f.run, why})
	}
}

// These refuse to repeat a run.
var (
	errEntity = errorf(ErrInvalid, "the name of its entity does not tell the key for certain; start the run again yourself")
	errUnique = errorf(ErrInvalid, "another open run has its unique text; wait for that run, or cancel it")
	errAfter  = errorf(ErrInvalid, "the history no longer has the work for whose end it has waited; start the run again yourself")
)

// reportedRecord returns the record of the run ended. A client can learn of an end before the history has the node's
// report, so reportedRecord waits briefly for that of a run which has just ended.
func (x *retrier) reportedRecord(ctx context.Context, ended identity.UUID) (record journal.RunRecord, err error) {
	const pause, limit = 100 * time.Millisecond, 3 * time.Second
	for range limit / pause {
		record, err = x.client.Record(ctx, journal.Run{ID: ended})
		isDue := record.Partial && record.Run.State != journal.RunLost && time.Since(record.Run.Ended) < limit
		if err != nil || !isDue || sleep.For(ctx, pause) != nil {
			break
		}
	}
	return record, err
}

// queue rebuilds the request of the run ended from its record, and queues it as the run id on behalf of the same owner.
// An idempotency key lets each run be retried only once: a later request gets the first retry, which has another id.
//
// It fails if the key of the run's entity cannot be recovered, if the work that the run waited for is no longer known,
// or if an unrelated open run has the same deduplication key (Unique).
func (x *retrier) queue(ctx context.Context, ended, id identity.UUID) (run journal.Run, spec job.Spec, err error) {
	record, err := x.reportedRecord(ctx, ended)
	if err != nil {
		return run, spec, err
	}
	if err := x.client.AddLargeArguments(ctx, &record); err != nil {
		return run, spec, err
	}
	old := &record.Run
	// An entity is an actor that serves one key. Keys that are private to an owner are recorded with the owner as a
	// prefix. Sending such a name again would add a second prefix, and reach a different entity.
	if lease.MayBeOwned(old.Actor.Name, job.Owner(old.By)) {
		return run, spec, errEntity
	}
	// A dry run stops here, and reports the run as if it were queued.
	if spec, err = runs.SpecOf(&record, x.env, x.NoInput); err != nil || x.DryRun {
		return journal.Run{ID: id}, spec, err
	}
	// The batch's current concurrency limit overrides the recorded one.
	spec.AtOnce = cmp.Or(x.atOnce[ownedBatch{old.Batch, job.Owner(old.By)}], spec.AtOnce)
	// No client reads the retry of a lone run, so it must not be canceled for lack of a reader. A run of a batch keeps
	// its recorded setting.
	if old.Batch == (identity.UUID{}) {
		spec.Unattended = runs.Forever
	}
	// Clients send their keys in HTTP headers, which cannot have a zero byte, so no key collides with this one.
	spec.SetKey(job.Owner(old.By), "\x00repeat "+old.ID.String(), queue.RequestHashes{sha256.Sum256(old.ID[:])})
	ctx = x.client.Node.Internal(door.Key{}).As(ctx, old.By, id)
	run, err = x.client.Starter().Queue(ctx, old.Actor.Name, spec)
	// The queue refuses children of a canceled parent. That cancel was not aimed at this retry, so the parent is
	// dropped.
	if queue.IsRefused(err, queue.Stopped) {
		spec.Parent, spec.Ancestors = identity.UUID{}, ""
		run, err = x.client.Starter().Queue(ctx, old.Actor.Name, spec)
	}
	// A retry keeps its dependency only with AfterAny, which starts a job however the awaited work ended. Such a job
	// expects to be told of that end. The queue refuses an unknown dependency as invalid.
	if spec.AfterAny && queue.IsRefused(err, queue.Invalid) {
		return journal.Run{}, spec, errAfter
	}
	isShared := err == nil && spec.Unique != "" && run.Repeats != old.ID
	if isShared || queue.IsRefused(err, queue.UniqueHeld) {
		return journal.Run{}, spec, errUnique
	}
	return run, spec, err
}
