package runs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/grant"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/telemetry"
)

// A node answers a cancel only when the work has ended, so a frozen node looks like a job that cleans up. This file
// tells the two apart long before the link to the node is lost.

// watchStep is the longest pause between two looks at what a cancel waits for.
const watchStep = 250 * time.Millisecond

var (
	errStoreSilent = &refusalError{"the store or the queue of the servers does not answer, or still searches a slow machine, " +
		"so the cancel may not be stored yet; the server goes on trying", cluster.ErrUnreachable}
	errStoreSilentLater = &refusalError{"the cancel is stored, but the store or the queue of the servers does not say whether " +
		"the work has ended", cluster.ErrUnreachable}
)

// A nodeCancel is the part of a cancel that goes to one node.
type nodeCancel struct {
	what   string // The runs, for a [SilentError].
	cancel queue.Cancel
}

// A cancelWatch knows what one call of [Client.Stop] waits for. While it knows of nothing else, that is the registrars.
// The methods with which the cancel informs it do nothing if it is nil.
type cancelWatch struct {
	begun time.Time
	limit time.Duration // See [Order].MaxSilence.

	mu      sync.Mutex
	nodes   map[identity.NodeID]nodeCancel // Those whose answers are due.
	kept    map[identity.NodeID]bool       // Those for which the watch has left the cancel with the registrars.
	since   map[identity.NodeID]time.Time  // When those that have missed a question began to be silent.
	others  int                            // How many waits with a limit of their own are open.
	tree    journal.RunQuery               // Selects the open runs of the tree, once its cancel is stored.
	changed time.Time
}

func (w *cancelWatch) change(f func()) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
	w.changed = time.Now()
}

// awaitNode notes that the cancel waits for node, until done is called.
func (w *cancelWatch) awaitNode(node identity.NodeID, what string, cancel queue.Cancel) (done func()) {
	w.change(func() { w.nodes[node] = nodeCancel{what, cancel} })
	return func() { w.change(func() { delete(w.nodes, node) }) }
}

// awaitOther notes a wait that is neither for the registrars nor for the node of a run, until done is called.
func (w *cancelWatch) awaitOther() (done func()) {
	w.change(func() { w.others++ })
	return func() { w.change(func() { w.others-- }) }
}

// noteStored notes that the dispatcher has stored the cancel of tree.
func (w *cancelWatch) noteStored(tree *queue.Tree) {
	w.change(func() { w.tree = openRunsOf(tree) })
}

// noteRun notes whether the registrars have found the node of run silent.
func (w *cancelWatch) noteRun(run *journal.Run) {
	if w != nil && run.IsSilent() {
		w.suspect(run.Node, w.begun)
	}
}

// searchTime returns how long a search may take that only completes what is known already.
func (w *cancelWatch) searchTime() time.Duration {
	if w == nil || w.limit == 0 {
		return briefSearch
	}
	return min(briefSearch, w.limit/4)
}

// suspect notes that node has missed a question that was asked at that time, and returns since when it is silent.
func (w *cancelWatch) suspect(node identity.NodeID, asked time.Time) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.since[node] = cmp.Or(w.since[node], asked)
	return w.since[node]
}

// suspectsOf returns those of nodes that have missed their last question.
func (w *cancelWatch) suspectsOf(nodes map[identity.NodeID]nodeCancel) map[identity.NodeID]nodeCancel {
	w.mu.Lock()
	defer w.mu.Unlock()
	suspects := maps.Clone(nodes)
	maps.DeleteFunc(suspects, func(node identity.NodeID, _ nodeCancel) bool { return w.since[node].IsZero() })
	return suspects
}

// clear ends the suspicion against the probed nodes that are not silent.
func (w *cancelWatch) clear(probed, silent map[identity.NodeID]nodeCancel) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for node := range probed {
		if _, isSilent := silent[node]; !isSilent {
			delete(w.since, node)
		}
	}
}

// hasKept reports whether the watch has left the cancel for node with the registrars.
func (w *cancelWatch) hasKept(node identity.NodeID) (isKept bool) {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.kept[node]
}

// state returns what the cancel waits for, and for how long that has been the registrars alone.
func (w *cancelWatch) state() (nodes map[identity.NodeID]nodeCancel, tree journal.RunQuery, atRegistrars time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.nodes) == 0 && w.others == 0 {
		atRegistrars = time.Since(w.changed)
	}
	return maps.Clone(w.nodes), w.tree, atRegistrars
}

func openRunsOf(tree *queue.Tree) journal.RunQuery {
	return journal.RunQuery{Tree: tree.Root, By: job.Owner(tree.By), Active: true, Limit: journal.MaxPage}
}

// watched returns a client whose cancel is watched until stop is called.
func (c Client) watched(ctx context.Context, o *Order) (_ Client, stop func()) {
	c.watch = &cancelWatch{
		begun: time.Now(), changed: time.Now(), limit: o.MaxSilence, nodes: make(map[identity.NodeID]nodeCancel),
		kept: make(map[identity.NodeID]bool), since: make(map[identity.NodeID]time.Time),
	}
	ctx, end := context.WithCancel(context.WithoutCancel(ctx)) // A call of a frozen node outlasts ctx.
	var watching sync.WaitGroup
	watching.Go(func() {
		if err := c.awaitSilence(ctx, o.MaxSilence); err != nil && ctx.Err() == nil {
			o.OnSilence(err)
		}
	})
	return c, func() {
		end()
		watching.Wait()
	}
}

// awaitSilence returns an error that names the party which holds up the cancel, a little before that has been silent for
// limit. With a limit of zero, it returns only when ctx is done. In both cases, it leaves the cancel with the registrars
// for each node that misses a probe, because this process may end before the node counts as lost.
func (c Client) awaitSilence(ctx context.Context, limit time.Duration) error {
	step := min(watchStep, cmp.Or(limit/8, watchStep))
	for sleep.For(ctx, step) == nil {
		nodes, tree, atRegistrars := c.watch.state()
		isStored := tree.Tree != identity.UUID{}
		if limit > 0 && atRegistrars >= limit*3/4 {
			if isStored {
				return errStoreSilentLater
			}
			return errStoreSilent
		}
		if limit > 0 && isStored && len(nodes) == 0 {
			c.addNodesOf(ctx, tree, nodes, max(4*step, limit/2))
		}
		// The registrars have waited for these nodes already, so their cancel is kept without a probe.
		c.keepFor(ctx, c.watch.suspectsOf(nodes), 2*step)
		begun := time.Now()
		silent := c.findSilent(ctx, nodes, max(2*step, limit/4))
		for node, failure := range c.keepFor(ctx, silent, 2*step) {
			if since := c.watch.suspect(node, begun); limit > 0 && time.Since(since) >= limit*5/8 {
				return failure
			}
		}
		c.watch.clear(nodes, silent)
	}
	return nil
}

// addNodesOf adds the nodes that have runs of a tree. They get its cancel from the dispatcher.
func (c Client) addNodesOf(ctx context.Context, tree journal.RunQuery, nodes map[identity.NodeID]nodeCancel, timeout time.Duration) {
	ctx, stop := context.WithTimeout(grant.Everywhere(ctx), timeout)
	defer stop()
	list, _ := c.List(ctx, tree) // The cancel itself waits for the registrars, so their silence shows there.
	for _, run := range list.Runs {
		c.watch.noteRun(&run)
		if _, isKnown := nodes[run.Node]; !isKnown && !IsInQueue(&run) {
			nodes[run.Node] = nodeCancel{what: "runs of tree " + journal.Short(tree.Tree)}
		}
	}
}

// findSilent returns those of nodes that do not answer a probe in time.
func (c Client) findSilent(ctx context.Context, nodes map[identity.NodeID]nodeCancel, timeout time.Duration) map[identity.NodeID]nodeCancel {
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	silent := maps.Clone(nodes)
	var mu sync.Mutex // Guards silent.
	var probes sync.WaitGroup
	for node := range nodes {
		probes.Go(func() {
			if c.Node.Internal(door.Key{}).Answers(ctx, node) {
				mu.Lock()
				defer mu.Unlock()
				delete(silent, node)
			}
		})
	}
	probes.Wait()
	return silent
}

// keepFor leaves the cancel with the registrars for those of nodes that need it, and returns the error for each node.
func (c Client) keepFor(ctx context.Context, nodes map[identity.NodeID]nodeCancel, timeout time.Duration) map[identity.NodeID]*SilentError {
	if ctx.Err() != nil { // The cancel has ended during the probes.
		return nil
	}
	ctx, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	failures := make(map[identity.NodeID]*SilentError)
	var cancels []journal.KeptCancel
	var needy []identity.NodeID
	for node, part := range nodes {
		failures[node] = &SilentError{What: part.what, Node: node}
		selectsRuns := cmp.Or(part.cancel.Run, part.cancel.Batch) != identity.UUID{}
		if selectsRuns && !c.watch.hasKept(node) {
			stamped := c.stamp(ctx, part.cancel, telemetry.ScopeRun)
			cancels = append(cancels, stamped.KeptFor(node))
			needy = append(needy, node)
		}
	}
	err := c.Node.Internal(door.Key{}).Journal().KeepCancels(ctx, cancels)
	c.watch.mu.Lock()
	defer c.watch.mu.Unlock()
	for _, node := range needy {
		c.watch.kept[node] = err == nil
		if err != nil {
			failures[node].Incomplete = errors.New("the servers have not confirmed that they keep the cancel for it")
		}
	}
	return failures
}
