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
	what   string       // The runs, for a [SilentError].
	stored *queueCancel // Nil if the cancel is known to be stored.
}

// silentError says that node holds up the cancel, and whether that is stored.
func (n nodeCancel) silentError(node identity.NodeID) error {
	failure := &SilentError{What: n.what, Node: node}
	if n.stored != nil && !n.stored.isConfirmed() {
		failure.Incomplete = errors.New("the servers have not confirmed that they keep the cancel for it")
	}
	return failure
}

// A cancelWatch knows what one call of [Client.Stop] waits for. While it knows of nothing else, that is the registrars.
// The methods with which the cancel informs it do nothing if it is nil.
type cancelWatch struct {
	begun time.Time
	limit time.Duration // See [Order].MaxSilence.

	mu      sync.Mutex
	nodes   map[identity.NodeID]nodeCancel // Those whose answers are due.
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
func (w *cancelWatch) awaitNode(node identity.NodeID, part nodeCancel) (done func()) {
	w.change(func() { w.nodes[node] = part })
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
	if w == nil {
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
	if o.MaxSilence == 0 {
		return c, func() {}
	}
	c.watch = &cancelWatch{
		begun: time.Now(), changed: time.Now(), limit: o.MaxSilence, nodes: make(map[identity.NodeID]nodeCancel),
		since: make(map[identity.NodeID]time.Time),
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
// limit. It returns nil when ctx is done.
func (c Client) awaitSilence(ctx context.Context, limit time.Duration) error {
	step := min(watchStep, limit/8)
	for sleep.For(ctx, step) == nil {
		nodes, tree, atRegistrars := c.watch.state()
		isStored := tree.Tree != identity.UUID{}
		if atRegistrars >= limit*3/4 {
			if isStored {
				return errStoreSilentLater
			}
			return errStoreSilent
		}
		if isStored && len(nodes) == 0 {
			c.addNodesOf(ctx, tree, nodes, max(4*step, limit/2))
		}
		begun := time.Now()
		silent := c.findSilent(ctx, nodes, max(2*step, limit/4))
		for node, part := range silent {
			if time.Since(c.watch.suspect(node, begun)) >= limit*5/8 {
				return part.silentError(node)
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
