package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/actor/shutdown"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// FailedEnds counts the actors that have failed at their end, and keeps the first errors.
type FailedEnds struct {
	Count  int
	Errors []error
}

func (f *FailedEnds) add(err error, isNewActor bool) {
	if isNewActor || f.Count == 0 { // An earlier report may have counted the actor.
		f.Count++
	}
	if len(f.Errors) < shutdown.MaxListed {
		f.Errors = append(f.Errors, err)
	}
}

// An EndReport collects what fails at the ends of actors while their node drains or closes.
type EndReport struct {
	host *driver.Host
	life *lifecycle

	pending  atomic.Int64 // How many actors with a nursery have yet to report their end.
	settled  latch        // Closed by [EndReport.StopExpectingEnds].
	settle   sync.Once    // Closes settled.
	hasBegun atomic.Bool  // The command that runs the node has begun to stop it.

	mu         sync.Mutex // Guards what follows, and hasFailed of each actor.
	all        FailedEnds
	unreported FailedEnds        // Those that no Drain has returned.
	slow       shutdown.Failures // The [*fault.TooSlow] of Close: one for each actor with an abandoned goroutine.
}

// BeginStop makes failures count from now on. A command calls it when it begins to stop its node, which may be before
// the drain.
func (r *EndReport) BeginStop() { r.hasBegun.Store(true) }

// DrainFailures returns all failures since the drain began, so that a repeated Drain does not report success.
func (r *EndReport) DrainFailures() FailedEnds {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.life.closed.Load() { // Otherwise Close has caused some of them, and must return them, too.
		r.unreported = FailedEnds{}
	}
	return FailedEnds{r.all.Count, slices.Clone(r.all.Errors)}
}

// CloseFailures follows [Node.End], and waits for the expected ends. It returns the failures that no drain has returned, and
// an error that names the actors that did not end in time.
func (r *EndReport) CloseFailures() (failed FailedEnds, slow error) {
	if r.pending.Load() > 0 {
		<-r.settled.get()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return FailedEnds{r.unreported.Count, slices.Clone(r.unreported.Errors)}, shutdown.Abridge(r.slow.Join())
}

// ExpectEnd makes [EndReport.CloseFailures] wait until done is first called. It is for an actor with a nursery, whose grace period
// bounds that wait.
func (r *EndReport) ExpectEnd() (done func()) {
	if !r.life.ifOpen(func() { r.pending.Add(1) }) {
		return func() {}
	}
	return sync.OnceFunc(func() {
		r.pending.Add(-1)
		if r.life.closed.Load() && r.pending.Load() == 0 { // In this order, because the count can rise until the node closes.
			r.StopExpectingEnds()
		}
	})
}

// StopExpectingEnds ends the wait of [EndReport.CloseFailures], also one that has not begun.
func (r *EndReport) StopExpectingEnds() {
	r.settle.Do(func() { close(r.settled.get()) })
}

// ReportEnd makes err, with which a has ended, an error of Drain or Close, if one of them has been called. err may be nil.
func (a *Actor) ReportEnd(err error) {
	n := a.node
	var failures []error
	for _, part := range shutdown.Split(err) {
		if _, isSlow := part.(*fault.TooSlow); isSlow && n.closed.Load() { //nolint:errorlint // A wrapper adds information.
			n.EndReport.addSlow(part)
		} else {
			failures = append(failures, part)
		}
	}
	n.EndReport.addFailure(a.ID, &a.hasFailed, shutdown.Join(failures...))
}

// addFailure records err, which may be nil, if the node drains or closes. hasFailed keeps it from counting id twice.
func (r *EndReport) addFailure(id identity.ActorID, hasFailed *bool, err error) {
	isStopping := r.life.IsDraining() || r.life.closed.Load() || r.hasBegun.Load()
	if err == nil || !isStopping {
		return
	}
	err = fmt.Errorf("%s: %w", id.Name, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all.Count == 0 {
		r.recordStop(work.StopFailed, "actors failed at their end") // Not err, which may hold an owner's data.
	}
	r.all.add(err, !*hasFailed)
	r.unreported.add(err, !*hasFailed)
	*hasFailed = true
}

// recordStop tells "tandem drain" how the actors have ended.
func (r *EndReport) recordStop(outcome, reason string) {
	r.host.Observer.Record(&journal.Event{
		Kind: journal.ContextEnded, Context: work.StopID(r.host.ID.UUID), Actor: r.host.ID, Peer: r.host.ID, Endpoint: "stop",
		Outcome: outcome, Reason: reason,
	})
}

// confirmDrain records that the drained node of a command has stopped without a failure, if that is so. All its terms
// must have ended.
func (r *EndReport) confirmDrain() {
	if !r.hasBegun.Load() || !r.life.IsDraining() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all.Count == 0 && r.slow.Join() == nil {
		r.recordStop(work.StopClean, "")
	}
}

// addSlow adds slow, which is not nil, to the error of Close.
func (r *EndReport) addSlow(slow error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slow.Add(slow)
}

// TaskFailed reports err, which an endpoint of a has returned after it was canceled with cause, if a is ending.
func (a *Actor) TaskFailed(err, cause error) {
	if !a.IsEnding() || a.isService {
		return
	}
	a.ReportEnd(shutdown.Without(err, func(part error) bool {
		_, isCancel := fault.Cancellation(part)
		return isCancel || fault.IsCancellation(part, cause) || isTurnedAway(part)
	}))
}

// isTurnedAway reports whether the error of an endpoint only says that its actor or node takes no more work, as for a call
// that still waited in a mailbox. That concerns only the caller.
func isTurnedAway(err error) bool {
	return isRefused(err) || errors.Is(err, fault.ErrNotFound) || errors.Is(err, fault.ErrClosed)
}

// CleanupFailure returns the parts of err that are failures of the cleanup, or nil. err is the result of the work in ctx,
// which is done. What only repeats the reason for the end is left out.
func (n *Node) CleanupFailure(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	reasons := append(shutdown.Split(cause), fault.ErrMoved)
	if errors.Is(cause, fault.ErrClosed) { // Close also cancels the calls of the work, and may reach them before ctx does.
		reasons = append(reasons, n.closeCause())
	}
	return shutdown.Without(err, func(part error) bool {
		if _, isSlow := part.(*fault.TooSlow); isSlow { //nolint:errorlint // Not the cause of a cancel.
			return false
		}
		// Actors of this node that end together get each other's cancels. One from another node has cut the cleanup short.
		if c, _ := fault.Cancellation(part); c != nil && c.Origin().Canceller.Node == n.ID.Node {
			return true
		}
		return slices.ContainsFunc(reasons, func(reason error) bool { return fault.IsCancellation(part, reason) })
	})
}
