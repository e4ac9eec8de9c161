package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
	"github.com/tandem-actors/tandem/telemetry"
)

// This file asks the dispatcher about trees: a run or a job, with all runs that descend from it.

const (
	countTimeout = 500 * time.Millisecond // How long a plain cancel waits for the number of descendants.
	treePause    = 10 * time.Millisecond  // The first pause of a wait for a tree. It doubles up to silentPause.

	// Limit (runs): Failed runs that `wait --tree` counts: {}. `runs --tree` lists all.
	maxFailed = 1000
)

// A Tree is the state of a run and its descendants, with the runs that these have asked for and share with others.
type Tree struct {
	Open   int  `json:"open" doc:"How many of its runs have not ended, including the root."`
	Failed int  `json:"failed" doc:"How many have ended without a success. At most 1000 are counted."`
	Over   bool `json:"over" doc:"Whether all have ended."`
}

// AwaitTree polls until root and all its descendants have ended or timeout passes, and returns their counts. With a
// timeout of zero, it asks once. Unreachable registrars are retried until the timeout. A tree is reported as over only
// with its number of failed runs, because callers derive success from that.
func (c Client) AwaitTree(ctx context.Context, root journal.Run, timeout time.Duration) (Tree, error) {
	begun := time.Now()
	for pause := treePause; ; pause = min(2*pause, silentPause) {
		open, err := c.countOpen(ctx, &root)
		left := timeout - time.Since(begun)
		tree := Tree{Open: open, Over: open == 0}
		// Failed runs are counted only for the final answer. If the tree is still open, that count may be missing.
		if err == nil && (tree.Over || left <= 0) {
			if tree.Failed, err = c.countFailed(ctx, &root); err == nil || !tree.Over {
				return tree, nil
			}
		}
		if err != nil && (left <= 0 || !errors.Is(err, cluster.ErrUnreachable)) {
			return Tree{}, err
		}
		if sleep.For(ctx, min(pause, left)) != nil {
			return Tree{}, context.Cause(ctx)
		}
	}
}

// countOpen returns how many runs of the tree of root have not ended. It updates *root.
func (c Client) countOpen(ctx context.Context, root *journal.Run) (int, error) {
	// Refresh the root before counting, because it can add descendants until it ends.
	if !root.IsOver() {
		now, err := c.Find(ctx, root.ID.String())
		if err != nil {
			return 0, err
		}
		*root = now
	}
	// The count includes the existing runs that jobs of the tree got when they tried to start duplicates (WithShared).
	// It omits those that in turn wait for the asking job, c.Waiter, because the two would wait for each other forever.
	state, _, err := c.queueClient().Tree(ctx, queue.Tree{Root: root.ID, By: root.By, WithShared: true, Waiter: c.Waiter})
	// The root itself counts as open until both the dispatcher and its record say otherwise.
	if state.IsRootOpen || !root.IsOver() {
		return state.Descendants + 1, err
	}
	return state.Descendants, err
}

// countFailed returns how many runs of the tree of root have ended without a success. It stops counting at maxFailed.
func (c Client) countFailed(ctx context.Context, root *journal.Run) (int, error) {
	list, err := c.List(grant.Everywhere(ctx), journal.RunQuery{Tree: root.ID, By: job.Owner(root.By), States: strings.Join(failedStates, ","), Limit: maxFailed})
	if err == nil && list.Doubt != "" {
		err = uncertain.Errorf("runs may be missing: %s", list.Doubt)
	}
	return len(list.Runs), err
}

// countSurvivors returns how many descendants go on after the work in s was canceled without them. Only runs and jobs
// have descendants. The number is only a hint for the user, so it is zero unless the dispatcher answers quickly.
func (c Client) countSurvivors(ctx context.Context, s *Stopped) int {
	if s.Kind != KindRun && s.Kind != KindJob {
		return 0
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), countTimeout)
	defer stop()
	// A run names its owner in Run.By, and a job in Opener.
	tree := &queue.Tree{Root: s.ID, By: cmp.Or(s.Run.By, s.Opener.Name)}
	a, _ := c.queueClient().Try(ctx, tree) // The cancel has succeeded in any case.
	return a.Tree.Descendants
}

// stopTree cancels the run or job that o names with all its descendants, and waits for their ends. A job ends with its
// client, while a run can outlive it. The dispatcher, which runs the queue, gets the cancel first, so that no job of
// the tree can queue a successor as it ends.
func (c Client) stopTree(ctx context.Context, o *Order) (Stopped, error) {
	root, err := c.findRoot(ctx, o)
	if err != nil {
		return Stopped{}, err
	}
	failed := Stopped{Work: Work{Kind: root.Kind}}
	// A run names its owner in Run.By, and a job in Opener. o.may checks the right to cancel that owner's work.
	tree := queue.Tree{Root: root.ID, By: cmp.Or(root.Run.By, root.Opener.Name)}
	if err := o.may(tree.By); err != nil {
		return failed, err
	}
	tree.Cancel = new(c.stamp(ctx, queue.Cancel{Reason: o.Reason, Kill: c.Kill}, telemetry.ScopeTree))
	if o.Chain {
		tree.Chain, tree.Reach = tree.Cancel.ID, grant.ReachOf(ctx)
	}
	_, canceled, err := c.queueClient().Tree(ctx, tree)
	if queue.IsRefused(err, queue.NotAllowed) || queue.IsRefused(err, queue.ForeignName) {
		return failed, job.Refuse(job.CodeNotAllowed, err)
	}
	if err != nil {
		return failed, incompleteCancelError(root.ID, err)
	}
	c.watch.noteStored(&tree)
	s, err := c.stopRoot(ctx, o, root)
	if err != nil {
		return failed, err
	}
	// Without Cancel, the same request only counts the open runs.
	tree.Cancel = nil
	err = c.awaitDescendants(ctx, tree, o.Reason)
	if overdue, ok := errors.AsType[*OverdueError](err); ok {
		s.IsEnding, s.Overdue = true, cmp.Or(s.Overdue, overdue)
	} else if err != nil {
		return failed, incompleteCancelError(root.ID, err)
	}
	s.Descendants = canceled
	// The user is told that the work was already over only if that is true of the descendants, too.
	s.HadEnded = s.HadEnded && canceled == 0
	return s, nil
}

// incompleteCancelError adds to err, with which the cancel of a tree has failed, that its runs may go on. A timeout
// then also matches [cluster.ErrUnreachable]. As with an unreachable node, it is unknown whether the cancel took
// effect.
func incompleteCancelError(root identity.UUID, err error) error {
	err = fmt.Errorf("runs of tree %s may go on: %w", journal.Short(root), err)
	if errors.Is(err, context.DeadlineExceeded) {
		return markUnreachable(err)
	}
	return err
}

// errNoRoot refuses the cancel of a tree.
var errNoRoot = job.Refuse(job.CodeArgument, errors.New("only a run or a job has a tree or a chain; give the id of one, or cancel without tree and chain"))

// findRoot returns the run or job at the root of the tree that o cancels. A job that no reachable node has may have
// ended and left descendants, so it is then searched through these. A batch, an actor and a single attempt of a job
// have no tree, and are refused.
func (c Client) findRoot(ctx context.Context, o *Order) (none Stopped, _ error) {
	// A job that this process serves needs no search.
	if j := o.localJob(); j != nil {
		return Stopped{Work: j.Work}, grant.CheckReach(ctx, j.For)
	}
	m, err := c.resolve(ctx, o)
	switch {
	case errors.Is(err, cluster.ErrNotFound), errors.Is(err, cluster.ErrUnreachable):
		return c.findEndedJob(ctx, o, err)
	case err != nil:
		return none, err
	case m.run != nil:
		return Stopped{Work: Work{Kind: KindRun, ID: m.run.ID}, Run: *m.run}, grant.CheckReach(ctx, m.run.Actor.Name)
	case m.batch != nil:
		return none, errNoRoot
	}
	// The id belongs to work on a node, and m.targets has the calls that the search found for it. If the id differs
	// from the id of that work's job, it names only one attempt.
	w := workOf(m.targets[0], o.ID)
	if w.Kind == KindActor || w.ID != job.ID(w.Opener, m.targets[0].Context) {
		return none, errNoRoot
	}
	// The caller checks the right to cancel any root by the name of its owner. Work found on a node needs a further
	// check, because it may be a call from an actor that merely has the owner's name.
	return Stopped{Work: w}, c.mayStop(ctx, o, m.targets)
}

// findEndedJob identifies a job that no node has by one of its descendants, which has the same owner. That search needs
// the whole id, not an abbreviation. If it finds nothing, it returns searchErr, the error of the search on the nodes.
func (c Client) findEndedJob(ctx context.Context, o *Order, searchErr error) (none Stopped, _ error) {
	id, isWhole := wholeID(o.ID)
	if !isWhole {
		return none, searchErr
	}
	list, err := c.List(ctx, journal.RunQuery{Tree: id, By: o.Owner, Limit: 1})
	if err != nil || len(list.Runs) == 0 {
		return none, cmp.Or(err, searchErr)
	}
	// Opener says who started the job. Callers take the job's owner from its name.
	opener := identity.ActorID{Name: list.Runs[0].By, UUID: id}
	return Stopped{Work: Work{Kind: KindJob, ID: id, Opener: opener}, HadEnded: true}, c.CheckReach(ctx, journal.RunQuery{Tree: id})
}

// stopRoot cancels the run or job at the root of a tree. It is no error if the job has ended, because its descendants
// are canceled all the same.
func (c Client) stopRoot(ctx context.Context, o *Order, root Stopped) (Stopped, error) {
	if root.Kind == KindRun {
		return c.stopRun(ctx, o, root.Run)
	}
	s, err := c.stopOne(ctx, o)
	if errors.Is(err, cluster.ErrNotFound) { // The job has ended by now.
		return root, nil
	}
	return s, err
}

// awaitDescendants polls until all descendants in a canceled tree have ended. It fails early if only runs on silent
// nodes remain, because these nodes may stay away for long. The same holds for overdue runs, with an [*OverdueError].
func (c Client) awaitDescendants(ctx context.Context, tree queue.Tree, reason string) error {
	for pause := treePause; ; pause = min(2*pause, silentPause) {
		switch state, _, err := c.queueClient().Tree(ctx, tree); {
		case err != nil, state.Descendants == 0:
			return err
		// Unknown counts the runs whose nodes do not answer.
		case state.Unknown >= state.Descendants:
			const text = "the nodes of %d of them do not answer%s; the cancel is kept, and takes effect when these nodes are back"
			return &refusalError{fmt.Sprintf(text, state.Descendants, c.nameSilentNode(ctx, &tree)), cluster.ErrUnreachable}
		case state.Overdue > 0 && state.Overdue+state.Unknown >= state.Descendants:
			if err := c.checkOverdue(grant.Everywhere(ctx), state.OverdueRun, reason); err != nil {
				return err
			}
		}
		done := c.watch.awaitOther()
		err := sleep.For(ctx, pause)
		done()
		if err != nil {
			return context.Cause(ctx)
		}
	}
}

// nameSilentNode returns words that name one silent node of tree, or "" if the registrars do not tell one quickly.
func (c Client) nameSilentNode(ctx context.Context, tree *queue.Tree) string {
	ctx, stop := context.WithTimeout(grant.Everywhere(ctx), countTimeout)
	defer stop()
	list, _ := c.List(ctx, openRunsOf(tree)) // The cancel is kept in any case.
	for _, run := range list.Runs {
		if run.IsSilent() {
			return fmt.Sprintf(", such as %v", run.Node)
		}
	}
	return ""
}
