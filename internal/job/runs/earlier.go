package runs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/uncertain"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/journal"
)

// Release 0.4 stores and sends some facts only as texts for people. This file alone reads these texts, where the field
// is not set.

// HasNeverBegun reports whether a lost run is known to have waited until its node died.
func HasNeverBegun(run *journal.Run) bool {
	return run.NeverBegun || run.Begun.IsZero() && strings.HasPrefix(run.Reason, "never begun: ")
}

// IsReplaced reports whether a newer run of its group has canceled run.
func IsReplaced(run *journal.Run) bool {
	// Anybody can give that reason, but only the queue cancels without a node.
	isByQueue := run.State == journal.RunCanceled && run.Canceller.Node == identity.NodeID{}
	return run.Replaced || isByQueue && run.Group != "" && strings.HasPrefix(run.Reason, "replaced by run ")
}

// isDoubtAbout reports whether the doubt of list is that node does not answer.
func isDoubtAbout(list *journal.RunList, node identity.NodeID) bool {
	if list.Silent != (identity.NodeID{}) {
		return list.Silent == node
	}
	return list.Doubt == fmt.Sprintf("node %v does not answer", node)
}

// lookUpInSteps answers q with the questions that registrars of release 0.4 know.
func (c Client) lookUpInSteps(ctx context.Context, q idQuestion) (idAnswer, error) {
	return q.answer(ctx, c.List, func(digits, _ string) ([]identity.UUID, error) {
		type question struct { // This and the answer are parts of those of package batches.
			Digits string `cbor:"4,keyasint"`
		}
		var answer struct {
			IDs   []identity.UUID `cbor:"1,keyasint"`
			Doubt string          `cbor:"3,keyasint"`
		}
		topic := idTopic
		topic.Name = "batches"
		if err := topic.Ask(ctx, c.queueClient(), question{digits}, &answer); err != nil {
			return nil, err
		}
		return answer.IDs, uncertain.Because(answer.Doubt)
	})
}

// claimByVotes is [queue.Client.Claim] for registrars of release 0.4. It gives claim another attempt.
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

// lacksField reports whether err is how a manager of release 0.4 refuses a field that it does not know.
func lacksField(manager *cluster.Portal, err error) bool {
	remote, ok := errors.AsType[*cluster.RemoteError](err)
	return ok && job.IsBadArgument(err) && remote.Source.Equal(manager.ID())
}

// callManager sends s to an endpoint of manager. One of release 0.4 gets the run without its parent, for which no client
// has asked.
func callManager(ctx context.Context, f cluster.Func[StartRequest, journal.Run], manager *cluster.Portal, s StartRequest) (journal.Run, error) {
	run, err := f.Call(ctx, manager, s)
	if s.Spec.Parent == (identity.UUID{}) || !lacksField(manager, err) {
		return run, err
	}
	s.Spec.Parent, s.Spec.Ancestors = identity.UUID{}, ""
	return f.Call(ctx, manager, s)
}

// lacksOption reports whether err is how a manager of release 0.4 refuses the lease or the plan of spec.
func lacksOption(manager *cluster.Portal, spec *job.Spec, err error) bool {
	return lacksField(manager, err) && (spec.LostAfter != 0 || spec.Plan() != nil)
}

// planOptions names the options of [job.Spec.Plan] in errors.
const planOptions = "retries, delay, at, expires, unique and after"

// explainOld says what to do if manager is too old for the lease or the plan of spec. It returns other errors as they
// are.
func explainOld(manager *cluster.Portal, spec *job.Spec, err error) error {
	if !lacksOption(manager, spec, err) {
		return err
	}
	if spec.Plan() != nil {
		const text = "node %v is of an earlier release: upgrade it, or queue the run without " + planOptions
		return job.Refuse(job.CodeNoQueue, fmt.Errorf(text, manager.ID().Node))
	}
	const text = "node %v is of an earlier release, which has no leases: upgrade it, or start the run without lost-after"
	return job.Refuse(job.CodeNoQueue, fmt.Errorf(text, manager.ID().Node))
}

// errNoLeases refuses a run with a lease. A dispatcher of release 0.4 would give it to nodes that ignore the lease.
var errNoLeases = job.Refuse(job.CodeOldRegistrars,
	errors.New("the registrar that serves the queue is of an earlier release, which has no leases: upgrade it, or queue the run without lost-after"))

// These refuse what a dispatcher of release 0.4 would ignore.
var (
	errNoPlans = job.Refuse(job.CodeOldRegistrars,
		errors.New("the registrar that serves the queue is of an earlier release: upgrade it, or queue the run without "+planOptions))
	errNoTrees = job.Refuse(job.CodeOldRegistrars,
		errors.New("the registrar that serves the queue is of an earlier release, which has no trees: upgrade it"))
)
