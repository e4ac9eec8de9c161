package runs

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// Errors about the key of a [job.Spec]. Besides these, a start with a key may fail with [journal.ErrNoMajority] or
// [journal.ErrKeyRefused]. After any of them, the request has started nothing.
// ErrKeyInDoubt needs a claim that names no node for its run, as release 0.4 and [journal.Node.ClaimKey] store them.
var (
	ErrKeyReused  = job.Refuse("", errors.New("the key was used for another request"))
	ErrKeyBusy    = job.Refuse("", errors.New("the first request with this key or id is just starting its run"))
	ErrKeyInDoubt = job.Refuse("", errors.New("the first request with this key has failed while it started its run, which may have begun"))
)

const (
	// keyWait is how long a repeated request waits for the run of the first one to appear. That takes several seconds
	// if the run's node has to change its broker first.
	keyWait  = 10 * time.Second
	keyDoubt = 30 * time.Second // After this long without a run, the first request counts as failed.
)

// Repeated returns the run that has the key of spec, a request for the actor name. A caller asks before it waits for a
// worker. ok may be false although there is such a run, which Start and Queue then find.
func (c Client) Repeated(ctx context.Context, name string, spec job.Spec) (run journal.Run, ok bool, err error) {
	run, err = c.once(ctx, name, &spec, func() (s Started, _ error) {
		if holder, _ := c.Node.Journal().FindKey(ctx, spec.Key); holder != nil && (holder.Started || holder.Keeps) {
			s.Holder = holder
		}
		return s, nil
	})
	return run, err == nil && run.ID != identity.UUID{}, err
}

// WithKey claims the key of spec for the run that ctx names, and calls begin if the claim holds. The run is to begin on
// node. WithKey releases the key unless the run may exist. Its error is that of begin.
func (c Client) WithKey(ctx context.Context, node identity.NodeID, spec *job.Spec, begin func() (_ journal.Run, mayExist bool, _ error)) (s Started, err error) {
	me, _ := cluster.Self(ctx)
	claim := journal.Claim{Key: spec.Key, Request: spec.Request, Run: me.UUID, Owner: me.Name, Attempt: identity.New(), Node: node, Keeps: true}
	s.Holder, err = c.queueClient().Claim(ctx, claim)
	if errors.Is(err, queue.ErrUnanswered) {
		c.Node.Journal().ReleaseKey(claim)
	} else if errors.Is(err, queue.ErrOld) {
		s.Holder, err = c.claimByVotes(ctx, &claim)
	}
	if err != nil && !errors.As(err, &s.Refused) {
		s.Refused = &queue.RefusedError{Why: err.Error()}
	}
	if s.Holder != nil || s.Refused != nil {
		return s, nil
	}
	run, mayExist, err := begin()
	if !mayExist && claim.Attempt != (identity.UUID{}) {
		c.Node.Journal().ReleaseKey(claim)
	}
	return Started{Run: run}, err
}

// once calls try, which starts a run for the actor name, and returns the run that has the key of spec. While another
// request has claimed the key and its run is not listed, once tries again for keyWait. It then has an abandoned run
// listed, or fails with one of the errors about keys.
func (c Client) once(ctx context.Context, name string, spec *job.Spec, try func() (Started, error)) (none journal.Run, _ error) {
	for deadline, isLast := time.Now().Add(keyWait), false; ; {
		s, err := try()
		switch {
		case s.Refused != nil && s.Refused.Refusal == 0:
			return none, job.Refuse(job.CodeNoDispatcher, fmt.Errorf("%w: %w", journal.ErrNoMajority, s.Refused))
		case s.Refused != nil:
			return none, job.Refuse("", s.Refused)
		case s.Holder == nil:
			return s.Run, err
		}
		list, _ := c.List(ctx, journal.RunQuery{ID: s.Holder.Run.String(), Limit: 1}) // After an error, the next round asks again.
		switch isLate := time.Now().After(deadline); {
		case s.Holder.Request != spec.Request && (isLate || len(list.Runs) > 0):
			return none, ErrKeyReused
		case len(list.Runs) > 0:
			return list.Runs[0], c.Share(ctx, &list.Runs[0], spec)
		case isLast || sleep.For(ctx, findPause) != nil:
			return none, ErrKeyBusy
		case isLate && !s.Holder.Keeps && !s.Holder.Started && time.Since(identity.Born(s.Holder.Attempt)) > keyDoubt:
			return none, fmt.Errorf("%w; its id is %v", ErrKeyInDoubt, s.Holder.Run)
		case isLate:
			c.listAbandoned(ctx, name, spec, s.Holder)
			isLast = true
		}
	}
}

// listAbandoned has the registrars list the run of claim, unless its node still starts it. The run may have begun.
func (c Client) listAbandoned(ctx context.Context, name string, spec *job.Spec, claim *journal.Claim) {
	if !claim.Keeps {
		return
	}
	record := RecordOf(claim.Run, identity.ActorID{Name: name}, claim.Owner, spec, true)
	record.Run.Since, record.Partial = identity.Born(claim.Attempt).UTC(), true
	has, err := HasRun.Call(c.Node.As(ctx, claim.Owner, identity.New()), c.Node.Service(claim.Node, Service), claim.Run)
	if errors.As(err, new(*cluster.LinkLost)) || !has && time.Since(record.Run.Since) > keyDoubt {
		add := &queue.Add{Record: *record, Abandoned: claim.Attempt}
		_, _ = c.queueClient().Ask(ctx, add) // The next repeat tries again.
	}
}

// claimByVotes claims a key in a cluster without a queue, such as one whose registrar is part of a Go program. It
// returns nil if the run may begin, and otherwise the claim that holds the key. It updates claim.Attempt, which is zero
// if nothing was stored.
func (c Client) claimByVotes(ctx context.Context, claim *journal.Claim) (*journal.Claim, error) {
	holder, err := c.Node.Journal().ClaimKey(ctx, *claim)
	claim.Attempt = holder.Attempt
	switch {
	case holder.Run == claim.Run, errors.Is(err, journal.ErrNoHistory): // Without a history, each gateway has its own keys.
		return nil, nil
	case errors.Is(err, journal.ErrKeyRefused):
		return nil, &queue.RefusedError{Refusal: queue.NoRoomForKey, Why: err.Error()}
	}
	return &holder, err
}

// Share lets the trees of the job that has asked for spec wait for run, which an earlier start with the same key has
// begun. After an error, the start must be repeated, or these trees could succeed without run.
func (c Client) Share(ctx context.Context, run *journal.Run, spec *job.Spec) error {
	if spec.Parent == (identity.UUID{}) || spec.Parent == run.Parent {
		return nil
	}
	err := c.queueClient().Share(ctx, run, spec.Ancestors.With(spec.Parent))
	if err == nil || queue.IsRefused(err, queue.Stopped) {
		return nil // Release 0.5.0 refuses the request as stopped, and shares nothing.
	}
	return job.Refuse(job.CodeNoDispatcher, fmt.Errorf("add run %s to the tree of the calling job: %w", journal.Short(run.ID), err))
}
