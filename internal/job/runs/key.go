package runs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Errors about the key of a [job.Spec], or about the store that must have it. After any of them, the request has started
// nothing. ErrKeyInDoubt needs a stored claim whose run the store lacks.
var (
	ErrKeyReused  = job.Refuse("", errors.New("the key was used for another request"))
	ErrKeyBusy    = job.Refuse("", errors.New("the first request with this key or id is just starting its run"))
	ErrKeyInDoubt = job.Refuse("", errors.New("the first request with this key has failed while it started its run, which may have begun"))
	ErrKeyRefused = errors.New("no majority of the registrars can store the key")
)

// keyTimeout is how long a repeated request waits for the run of the first one to begin, or for its node to count as silent.
const keyTimeout = 10 * time.Second

// explainRefusal returns the error for clients if the dispatcher has refused a start with err, or else err.
func explainRefusal(err error) error {
	refused, ok := errors.AsType[*queue.RefusedError](err)
	if !ok {
		return err
	}
	switch refused.Refusal {
	case queue.KeyReused:
		return ErrKeyReused
	case queue.Starting, queue.Repeated:
		return ErrKeyBusy
	case queue.KeyClaimed:
		return fmt.Errorf("%w; %v", ErrKeyInDoubt, refused.Why)
	case queue.NoRoomForKey:
		return job.Refuse("", fmt.Errorf("%w: %w", ErrKeyRefused, err))
	case queue.IDReused, queue.Stopped:
		return job.Refuse("", err)
	case queue.NotAllowed, queue.ForeignName:
		return job.Refuse(job.CodeNotAllowed, err)
	case queue.Unserved:
		return job.Refuse(job.CodeNoDispatcher, err)
	default:
		return err
	}
}

// awaitKey calls try until its error is not [ErrKeyBusy], but for at most keyTimeout.
func awaitKey(ctx context.Context, try func() error) error {
	for deadline := time.Now().Add(keyTimeout); ; {
		err := try()
		if !errors.Is(err, ErrKeyBusy) || time.Now().After(deadline) || sleep.For(ctx, findPause) != nil {
			return err
		}
	}
}

// Repeated returns the run that an earlier request with the idempotency key of spec, or with the id of ctx, has started on
// the actor name. It starts nothing. Callers use it so that a repeated request need not wait for a worker.
func (s Starter) Repeated(ctx context.Context, name string, spec job.Spec) (run journal.Run, ok bool, err error) {
	err = awaitKey(ctx, func() error {
		run, ok, err = s.lookUp(ctx, name, &spec)
		return err
	})
	return run, ok, err
}

// lookUp is one try of [Starter.Repeated].
func (s Starter) lookUp(ctx context.Context, name string, spec *job.Spec) (none journal.Run, ok bool, _ error) {
	me := s.client().self(ctx)
	record := RecordOf(me.UUID, identity.ActorID{Name: actorname.Canonical(name)}, me.Name, spec, true /* no arguments */)
	a, err := s.queueClient().Ask(ctx, &queue.Add{Way: queue.Lookup, Record: *record, Proof: queue.ProofOf(ctx)})
	switch {
	case err != nil && ctx.Err() != nil:
		return none, false, context.Cause(ctx)
	case err != nil && a.Refusal == 0:
		return none, false, explainRefusal(&queue.RefusedError{Refusal: queue.Unserved, Why: err.Error()})
	case err != nil, a.Run == nil:
		return none, false, explainRefusal(err)
	case job.Owner(a.Run.By) != job.Owner(me.Name): // The run of another owner must not be shown.
		return none, false, ErrKeyReused
	}
	// Only a list tells whether its node is silent, and still has its output.
	if list, _ := s.client().List(ctx, journal.RunQuery{ID: a.Run.ID.String(), Limit: 1}); len(list.Runs) > 0 {
		return list.Runs[0], true, nil
	}
	return *a.Run, true, nil
}

// Share is called when a gateway has answered a start with a run that it remembers. It adds that run to the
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
	if _, err := s.queueClient().Ask(ctx, &queue.Share{Run: run.ID, By: run.By, Callers: callers, Batch: batch}); err != nil {
		return job.Refuse(job.CodeNoDispatcher, fmt.Errorf("add run %s to the tree or the batch that has asked for it: %w", journal.Short(run.ID), err))
	}
	return nil
}
