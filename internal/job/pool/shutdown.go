package pool

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// When a machine shuts down, all processes may get a signal at once: the node, the shims, and the programs and workers. A
// job then fails, or exits with 0 from a trap, although only the shutdown has ended it. Its shim tells of the signal, and the
// job ends as if the node's drain had canceled it.
//
// That takes a node that stops, too. Otherwise a job that signals its own shim would be requeued for ever.

const (
	shutdownWait = 3 * time.Second       // How much later than a shim its node may begin to stop.
	shutdownPoll = 10 * time.Millisecond // How often a job looks whether it has.
)

var errCutShort = errors.New("the job was cut short: a signal has ended its shim, which supervises its processes")

// A shutdownError is the cause with which a shutdown ends a job.
type shutdownError struct{}

func (shutdownError) Error() string {
	return "its node is stopping, and the signal has reached the job, too"
}

// Unwrap returns [cluster.ErrClosed], as the causes of a node's own stop do.
func (shutdownError) Unwrap() error { return cluster.ErrClosed }

// checkForSignal notes whether a signal has reached the shim of w before j, which has an answer or has ended, failed there.
func (j *job) checkForSignal(w *proc) {
	hasFailedFirst := j.answer != nil && j.answeredBeforeStop && !j.answer.isDone
	if hasFailedFirst || j.answer == nil {
		j.isCutShort = w.tree.IsShimSignaled()
	}
}

// explainSignal returns the error of j, whose shim has got a signal. err is what its caller would get otherwise.
func (p *Pool) explainSignal(j *job, err error) error {
	if isExpiry(err) || errors.As(err, new(*LimitError)) { // These have come first, or the shim would not tell of them.
		return err
	}
	p.mu.Lock()
	node := p.reporter.node
	p.mu.Unlock()
	isStopping := node != nil && awaitStop(j, node)
	if t := j.tracker; t != nil && (isStopping || j.ctx.Err() != nil) {
		t.mu.Lock()
		t.facts.HasFailed = false
		t.mu.Unlock()
	}
	switch {
	case j.ctx.Err() != nil: // A node that stops without a drain cancels its work first.
		return j.withStack(context.Cause(j.ctx))
	case !isStopping && j.program != nil:
		return errCutShort
	case !isStopping:
		return err
	}
	stop := &cluster.Canceled{Canceller: node.ID(), Cause: shutdownError{}, Wave: identity.New(), Indirect: true}
	if t := j.tracker; t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.facts.Stop, t.facts.IsClosing = stop, true
	}
	return j.withStack(stop)
}

// awaitStop reports whether node is stopping, or begins to within shutdownWait. A cancel of j ends the wait.
func awaitStop(j *job, node *cluster.Node) bool {
	for begun := time.Now(); !errors.Is(node.Err(), cluster.ErrClosed); {
		if time.Since(begun) > shutdownWait || sleep.For(j.ctx, shutdownPoll) != nil {
			return false
		}
	}
	return true
}
