package runs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Errors about the key of a [job.Spec]. Besides these, a start with a key may fail with [journal.ErrNoMajority] or
// [journal.ErrKeyRefused]. After any of them, the request has started nothing.
// ErrKeyInDoubt needs a claim that names no node for its run; see isBareClaim.
var (
	ErrKeyReused  = job.Refuse("", errors.New("the key was used for another request"))
	ErrKeyBusy    = job.Refuse("", errors.New("the first request with this key or id is just starting its run"))
	ErrKeyInDoubt = job.Refuse("", errors.New("the first request with this key has failed while it started its run, which may have begun"))
)

const (
	// keyTimeout is how long a repeated request waits for the run of the first one to appear. That takes several
	// seconds if the run's node has to change its broker first.
	keyTimeout     = 10 * time.Second
	abandonedAfter = 30 * time.Second // After this long without a run, the first request counts as failed.
)

// Repeated returns the run that an earlier request with the idempotency key of spec started on the actor name. It
// starts nothing. Callers use it so that a repeated request need not wait for a worker.
//
// A request reserves the key before it starts its run. The reservation counts here only if its run is stored, or a node
// is starting it. So ok may be false although there is a run, which Start and Queue then find.
func (s Starter) Repeated(ctx context.Context, name string, spec job.Spec) (run journal.Run, ok bool, err error) {
	// In place of a start, the callback only looks up who holds the key. startOrFind then waits for that run.
	run, err = s.startOrFind(ctx, name, &spec, func() (started Started, _ error) {
		// Started says that the run is stored, and Keeps that a node is starting it. A failed lookup counts as no
		// reservation.
		if holder, _ := s.Node.Internal(door.Key{}).Journal().FindKey(ctx, spec.Key); holder != nil && (holder.Started || holder.Keeps) {
			started.Holder = holder
		}
		return started, nil
	})
	return run, err == nil && run.ID != identity.UUID{}, err
}

// WithKey claims the idempotency key of spec for the run whose id ctx carries, and calls begin to start that run on
// node. If another request holds the key or the claim fails, begin is not called, and the result says why. The error is
// that of begin.
//
// The key is released when no run can exist, so that a later request may use it. That includes an unanswered claim,
// which may have been stored.
func (s Starter) WithKey(ctx context.Context, node identity.NodeID, spec *job.Spec, begin func() (_ journal.Run, mayExist bool, _ error)) (started Started, err error) {
	me, _ := cluster.Self(ctx)
	// Attempt is the id of the claim. Keeps promises that the run can begin only on node.
	claim := journal.Claim{Key: spec.Key, Request: spec.Request, Run: me.UUID, Owner: me.Name, Attempt: identity.New(), Node: node, Keeps: true}
	started.Holder, err = s.queueClient().Claim(ctx, claim)
	if errors.Is(err, queue.ErrUnanswered) {
		s.Node.Internal(door.Key{}).Journal().ReleaseKey(claim)
	}
	// errors.As puts a refusal into the result. Any other error becomes a refusal without a code.
	if err != nil && !errors.As(err, &started.Refused) {
		started.Refused = &queue.RefusedError{Why: err.Error()}
	}
	if started.Holder != nil || started.Refused != nil {
		return started, nil
	}
	run, mayExist, err := begin()
	if !mayExist {
		s.Node.Internal(door.Key{}).Journal().ReleaseKey(claim)
	}
	return Started{Run: run}, err
}

// startOrFind calls try, which starts a run for the actor name, and returns that run. If another request has already
// reserved the idempotency key of spec, it returns the run of that request instead, and calls try again while it waits
// for that run.
func (s Starter) startOrFind(ctx context.Context, name string, spec *job.Spec, try func() (Started, error)) (run journal.Run, err error) {
	key := s.newKeyWait(name, spec)
	err = RepeatStart(ctx, findPause, func() (TryResult, error) {
		answer, err := try()
		var isBusy bool
		// isBusy says that the run of the key's holder has not appeared yet. key limits how long that is retried.
		if run, isBusy, err = key.resolve(ctx, &answer, err); isBusy {
			return TryKeyBusy, err
		}
		return TryFinal, err
	})
	return run, err
}

// A keyWait waits for the run of another request that has claimed the same idempotency key. A claim is stored before
// its run, so the run may appear later, or never if that request fails.
type keyWait struct {
	starter   Starter
	actor     string
	spec      *job.Spec
	deadline  time.Time
	isLastTry bool
}

func (s Starter) newKeyWait(actor string, spec *job.Spec) keyWait {
	return keyWait{starter: s, actor: actor, spec: spec, deadline: time.Now().Add(keyTimeout)}
}

// restart gives a later try the full time to wait.
func (w *keyWait) restart() { w.deadline, w.isLastTry = time.Now().Add(keyTimeout), false }

// resolve turns the answer and the error of one try into the result of the start: the new run, or the one that holds
// the idempotency key. If isBusy is set, another request, the holder, has reserved the key but its run cannot be found
// yet, and the caller should try again.
//
// At the deadline, resolve asks the registrars to store a placeholder for that run if its node is unreachable or has
// long lacked it, and allows one more try. The run may have begun, so the key cannot be released, and requests get the
// placeholder instead of waiting forever. For an old reservation that names no node, nobody can tell whether its run
// began, and the error is [ErrKeyInDoubt].
func (w *keyWait) resolve(ctx context.Context, answer *Started, err error) (none journal.Run, isBusy bool, _ error) {
	holder := answer.Holder
	switch {
	// A refusal without a code means that no dispatcher answered.
	case answer.Refused != nil && answer.Refused.Refusal == 0:
		return none, false, job.Refuse(job.CodeNoDispatcher, fmt.Errorf("%w: %w", journal.ErrNoMajority, answer.Refused))
	case answer.Refused != nil:
		return none, false, job.Refuse("", answer.Refused)
	// No other request holds the key, so the result of this try stands.
	case holder == nil:
		return answer.Run, false, err
	}
	list, _ := w.starter.client().List(ctx, journal.RunQuery{ID: holder.Run.String(), Limit: 1}) // After an error, the next try asks again.
	isListed, isLate := len(list.Runs) > 0, time.Now().After(w.deadline)
	isSame := holder.Request == w.spec.Request
	if isListed && !isSame && len(w.spec.Aliases) > 0 { // Only the record has the aliases of the first request.
		record, err := w.starter.Node.Internal(door.Key{}).Journal().FindRecord(ctx, holder.Run)
		isSame = w.spec.Hashes().Matches(append(queue.HashesOf(&record), holder.Request))
		isUnread := err != nil && !errors.Is(err, journal.ErrNoHistory)
		isInDoubt := isUnread || record.Partial && !isLate // The node's report may still be on its way.
		if !isSame && isInDoubt {
			return none, !isLate && ctx.Err() == nil, ErrKeyBusy
		}
	}
	switch {
	// The key was reserved for a different request. That is final only once its run exists or the time is up, because
	// the holder may still release the key.
	case !isSame && (isLate || isListed):
		return none, false, ErrKeyReused
	// Share makes a wait for the calling job's descendants include the existing run.
	case isListed:
		return list.Runs[0], false, w.starter.Share(ctx, &list.Runs[0], w.spec)
	case w.isLastTry, ctx.Err() != nil:
		return none, false, ErrKeyBusy
	case isLate && isBareClaim(holder) && time.Since(identity.Born(holder.Attempt)) > abandonedAfter:
		return none, false, fmt.Errorf("%w; its id is %v", ErrKeyInDoubt, holder.Run)
	case isLate:
		w.starter.listAbandoned(ctx, w.actor, w.spec, holder)
		w.isLastTry = true
	}
	return none, true, ErrKeyBusy
}

// isBareClaim reports whether a claim has neither a stored run nor a node that is responsible for starting it, so that
// nobody can be asked what became of the run. claim may be nil.
func isBareClaim(claim *journal.Claim) bool { return claim != nil && !claim.Keeps && !claim.Started }

// listAbandoned asks the registrars to store a record of the run for which claim reserves an idempotency key. It does
// so only if the node that was to start the run is unreachable, or still lacks it abandonedAfter after the reservation.
// The run may have begun there, so the key cannot be released. With a record, repeated requests get that run instead of
// waiting for ever.
func (s Starter) listAbandoned(ctx context.Context, name string, spec *job.Spec, claim *journal.Claim) {
	// Without Keeps, the claim names no node that is responsible for the run.
	if !claim.Keeps {
		return
	}
	// The record is a placeholder: it has no arguments (true omits them), lacks the node's report (Partial), and takes
	// its time from the id of the claim.
	record := RecordOf(claim.Run, identity.ActorID{Name: name}, claim.Owner, spec, true)
	record.Run.Since, record.Partial = identity.Born(claim.Attempt).UTC(), true
	has, err := HasRun.Call(s.Node.Internal(door.Key{}).As(ctx, claim.Owner, identity.New()), s.Node.Internal(door.Key{}).Service(claim.Node, Service), claim.Run)
	if errors.As(err, new(*cluster.LinkLost)) || !has && time.Since(record.Run.Since) > abandonedAfter {
		add := &queue.Add{Record: *record, Abandoned: claim.Attempt}
		// If this fails, the next request with the key tries again.
		_, _ = s.queueClient().Ask(ctx, add)
	}
}

// Share is called when a start finds that a run with its idempotency key exists already. It adds that run to the
// descendants of the calling job and its ancestors, so that a wait for their descendants includes the run, and to the
// batch of the start if the run is open. Nothing is needed if these have the run already. After an error, the start must
// be repeated, or such a wait could succeed without run.
func (s Starter) Share(ctx context.Context, run *journal.Run, spec *job.Spec) error {
	callers, batch := spec.Ancestors.With(spec.Parent), spec.Batch
	if batch == run.Batch || run.IsOver() || callers.Has(run.ID) {
		batch = identity.UUID{}
	}
	isInTree := spec.Parent == identity.UUID{} || spec.Parent == run.Parent
	if isInTree && batch == (identity.UUID{}) {
		return nil
	}
	err := s.queueClient().Share(ctx, run, callers, batch)
	if err == nil || isInTree && errors.Is(err, queue.ErrNoQueue) { // Without a queue, no step waits for a batch.
		return nil
	}
	return job.Refuse(job.CodeNoDispatcher, fmt.Errorf("add run %s to the tree or the batch that has asked for it: %w", journal.Short(run.ID), err))
}
