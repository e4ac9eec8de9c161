package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/runproto/runopt"
)

// A manager has one attempt of a run at a time. If the run has a retry left, only the dispatcher gets the end of that
// attempt. All others see the run as open until the dispatcher has decided whether the end is final (R15).

// decisionTimeout is how long a cancel or a reader waits for that decision, after the work has ended.
const decisionTimeout = 10 * time.Second

// policyOf returns the retries and the timeout that an endpoint declares in a local pool. If local is nil, the actor is
// no such pool, and the policy is empty.
func policyOf(local enforcer, endpoint string) runopt.Policy {
	if local == nil {
		return runopt.Policy{}
	}
	return local.RunPolicy(endpoint).Policy
}

// prepareAttempt completes the new run r and its spec with its state from the queue and the defaults of its endpoint.
// Each attempt gets its own log, and numbers its pieces of output (frames) above those of all earlier attempts.
//
// Input is not stored, so it cannot be given to a second attempt. Uploaded files count as input. m.mu is held.
func (m *Manager) prepareAttempt(r *run, spec *job.Spec) {
	policy := policyOf(r.pool, spec.Wanted())
	if r.inGo != nil {
		policy = goPolicy(r.inGo)
	}
	kind := runopt.Call // A run that is not from the queue has none of its defaults.
	// The assignment holds what the queue sent with the run. It is nil if the run is not from the queue.
	if t := r.assignment; t != nil {
		r.state = assigned
		r.client = t.client
		// Stored marks a run from the queue. Moves is the version of its record, which must rise so that this node's
		// reports replace the record in the queue.
		r.Run.Stored = true
		r.Run.Since = t.run.Since
		r.Run.Moves = t.version + queue.ReportVersionStep
		// Copy what the queue decided: the attempt number, the retries, the times and the related runs.
		r.Run.Inherit(&t.run)
		// The copied times were decoded in the local zone, but runs are reported in UTC.
		r.Run.InUTC()
		policy.Timeout = cmp.Or(t.timeout, policy.Timeout)
		kind = t.waiting.Kind
		// The client has closed the input of an earlier attempt, so this one must not wait for that.
		spec.NoInput = spec.NoInput || t.waiting.HasNoInput
	}
	rules := runopt.Resolve(kind, &spec.Options, policy)
	spec.Timeout, r.deployWait = rules.Timeout, rules.DeployWait
	r.timeLimit = timeoutOf(spec)
	hasRetry := r.Run.Retries >= max(r.Run.Attempt, 1)
	retriesLoss := hasRetry && rules.RetryOn&runopt.OnLost != 0
	r.repeatsLoss = r.Run.MayRetry() && (rules.RepeatsLoss() || retriesLoss)
	r.retriesTimeout = hasRetry && rules.RetryOn&runopt.OnTimeout != 0
	retriesDrain := hasRetry && rules.RetryOn&runopt.OnDrained != 0
	r.repeatsDrain = r.Run.MayRetry() && (rules.RequeueOnDrain || retriesDrain)
	// A run of this kind has no stored end of its input. It took no data there, so only its first attempt waits.
	if kind == runopt.NoKind && rules.RepeatsLoss() && r.Run.Attempt > 1 {
		spec.NoInput = true
	}
	if spec.NoInput {
		r.isInputKnown.Store(true)
	}
	r.written = runs.FramesBefore(&r.Run)
	r.output.last = r.written
	// The log has an id of its own if the run has retries, for example. Readers find the attempt by that id.
	if r.logID = runs.LogID(&r.Run); r.logID != r.id {
		m.attempts[r.logID] = r
	}
	if r.Run.MayRetry() {
		// The channel is closed when the dispatcher decides whether to retry.
		r.decided = make(chan struct{})
	}
	r.hadInput.Store(spec.Program != nil && spec.Program.Files)
}

// mayRetry reports whether only the dispatcher can tell if the end of r is final.
func (r *run) mayRetry() bool { return r.decided != nil }

// isUndecided reports whether the attempt of r has ended, and the dispatcher has yet to say whether another follows.
func (m *Manager) isUndecided(r *run) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return r.undecidedEnd != nil
}

// cancelForGood cancels r and forbids a retry, unlike a timeout or the stop of the node. If the attempt just ended and
// the dispatcher has yet to decide about a retry, that end is marked as final. m.mu is held.
func (m *Manager) cancelForGood(r *run, why error) {
	r.isCanceled = true
	if c, ok := errors.AsType[*cluster.Canceled](why); ok && r.canceledBy == nil && !c.Canceller.Equal(m.node.ID()) {
		r.canceledBy = &queue.Cancel{By: c.Origin().Canceller, Reason: c.Origin().Reason()}
	}
	r.stop(why)
	if r.undecidedEnd != nil {
		m.consumer.forbidRetry(r.id, why)
	}
}

// decide applies the dispatcher's decision about the end of the attempt of a run. It publishes a final end. With
// isRetried, it sends the readers back to the queue, and keeps the attempt only for its output. m.mu is held.
func (m *Manager) decide(id identity.UUID, isRetried bool) {
	r := m.all[id]
	// undecidedEnd holds the end of an attempt while that awaits the decision. It is nil if no retry was left.
	if r == nil || r.undecidedEnd == nil {
		return
	}
	end := *r.undecidedEnd
	r.undecidedEnd = nil
	close(r.decided)
	if !isRetried {
		// Readers may have come or gone since the attempt ended.
		end.Run.Attached = r.Run.Attached
		r.End = end
		m.publishEnd(r)
		return
	}
	r.isRetried = true
	// Attempts count from 1, and 0 also stands for the first.
	r.Run.Attempt = max(r.Run.Attempt, 1) + 1
	r.Run.State, r.Run.Begun = journal.RunQueued, time.Time{}
	r.Run.Progress = nil
	// Clear the run's node, and wake the readers so that they see it queued again.
	r.leaveNode()
	delete(m.all, id)
	m.keepIn(&m.retried, r)
}

// awaitDecision waits until the dispatcher decides whether the ended attempt of r is retried. Without a retry left,
// there is nothing to decide. The wait is limited, so that a cancel fails instead of hanging while the registrars are
// away.
func (r *run) awaitDecision(ctx context.Context) error {
	if !r.mayRetry() {
		return nil
	}
	select {
	case <-r.decided:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(decisionTimeout):
		const text = "%w: the work of run %s has ended, but the registrars have not confirmed that no attempt follows; cancel again later"
		return fmt.Errorf(text, cluster.ErrUnreachable, journal.Short(r.id))
	}
}
