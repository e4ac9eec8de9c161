package history

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// Limits and intervals of questions to nodes.
const (
	watchEvery      = time.Second            // How often new and silent nodes are asked.
	shortWait       = 500 * time.Millisecond // For a node without which there is an answer, too.
	longWait        = 2 * time.Second        // For the node of the one run that was asked for.
	maxAsks         = 64                     // How many nodes one question asks at a time.
	maxWaiting      = 64                     // How many questions wait for a node that has stalled. Others do without it.
	stalledAfter    = 250 * time.Millisecond
	maxManagerNodes = 8 // How many nodes that keep runs an answer names.
)

// A node is what a history knows about a node that is alive.
type node struct {
	greeted         time.Time // When its last greeting arrived.
	answered        bool      // managesRuns is known.
	managesRuns     bool
	takesQueued     bool      // It takes runs from the queue.
	isSilent        bool      // It has left the last question unanswered.
	pendingRequests int       // How many questions wait for it.
	unansweredSince time.Time // Since when they have waited without any answer.
	gauge           lag.Gauge // Of its answers.
}

// isNew reports whether the node has yet to say if it manages runs.
func (n node) isNew() bool { return !n.answered }

// mayHaveRuns reports whether the node may have runs.
func (n node) mayHaveRuns() bool { return !n.answered || n.managesRuns }

// A nodeTable holds the nodes that are alive.
type nodeTable struct {
	mu  sync.Mutex // Guards all, and the nodes in it.
	all map[identity.NodeID]*node
}

// change calls f with the state of the node id, under the table's lock. An unknown node is added first.
func (t *nodeTable) change(id identity.NodeID, f func(*node)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all[id] == nil {
		t.all[id] = new(node)
	}
	f(t.all[id])
}

// Greet implements [journal.History].
func (h *History) Greet(id identity.NodeID, takesQueued bool) {
	h.nodes.change(id, func(n *node) {
		n.greeted = time.Now()
		n.answered, n.managesRuns = true, true
		n.isSilent, n.takesQueued = false, takesQueued
	})
}

// A nodeSnapshot has the nodes that are alive at one moment.
type nodeSnapshot struct {
	nodes      map[identity.NodeID]node
	incomplete error // Why nodes may be missing.
}

// everyNode makes snapshotOf copy all nodes.
func everyNode(identity.NodeID, *node) bool { return true }

// snapshotOf updates the table of live nodes from the registry, and copies those for which keep returns true. keep runs
// under the table's lock.
func (h *History) snapshotOf(keep func(identity.NodeID, *node) bool) nodeSnapshot {
	isAlive, incomplete := h.cfg.Nodes()
	c := nodeSnapshot{make(map[identity.NodeID]node), incomplete}
	t := &h.nodes
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, alive := range isAlive {
		if alive && t.all[id] == nil {
			t.all[id] = new(node)
		}
	}
	for id, n := range t.all {
		// The greeting of a node may arrive before the registry knows the node.
		if alive, isKnown := isAlive[id]; alive || !isKnown && time.Since(n.greeted) < longWait {
			if keep(id, n) {
				c.nodes[id] = *n
			}
		} else {
			delete(t.all, id)
		}
	}
	return c
}

// where returns the nodes for which is returns true.
func (c nodeSnapshot) where(is func(node) bool) []identity.NodeID {
	return slices.DeleteFunc(slices.Collect(maps.Keys(c.nodes)), func(id identity.NodeID) bool { return !is(c.nodes[id]) })
}

// ask fetches the runs of q, or those with ids, from a node. It also records the node's abilities, and
// whether it is silent; a timeout of a node that is known to be slow does not count. It reports false without an
// answer, and at once if maxWaiting requests already wait for a stalled node, so that callers do not pile up behind it.
// wait is the timeout, which grows while the node's heartbeats arrive.
func (h *History) ask(ctx context.Context, id identity.NodeID, q journal.RunQuery, ids []identity.UUID, wait time.Duration) (journal.RunList, bool) {
	isCrowded := false
	h.nodes.change(id, func(n *node) {
		if n.pendingRequests == 0 {
			n.unansweredSince = time.Now()
		}
		if isCrowded = n.pendingRequests >= maxWaiting && time.Since(n.unansweredSince) > stalledAfter; !isCrowded {
			n.pendingRequests++
		}
	})
	if isCrowded {
		return journal.RunList{}, false
	}
	ctx, stop := h.withAnswerTimeout(ctx, id, wait)
	defer stop()
	began := time.Now()
	answer, err := h.collector.RunsOf(ctx, id.UUID, q, ids)
	isExcused := ctx.Err() != nil && (h.isOnlySlow(id) || h.wasCutShort(ctx, id, began))
	isSilent := err != nil && !isExcused
	h.nodes.change(id, func(n *node) {
		n.pendingRequests, n.isSilent = max(n.pendingRequests-1, 0), isSilent
		if err == nil {
			// The latency extends later timeouts. With true, even a single slow answer counts.
			n.gauge.Add(time.Now(), time.Since(began), true)
			n.unansweredSince = time.Now()
			n.answered = true
			// Keeps says that the node's service for runs is up.
			n.managesRuns = n.managesRuns || answer.Keeps
			// An answer without Keeps does not say whether the node takes queued runs, so the old value stays.
			n.takesQueued = answer.Takes || n.takesQueued && !answer.Keeps
		}
	})
	if err == nil {
		// The answer disproves any notice that the node died.
		h.gone.remove(id.UUID)
	}
	return answer.RunList, err == nil
}

// forEachParallel calls f for each element of all, up to maxAsks at a time, and waits for all calls.
func forEachParallel[T any](all []T, f func(T)) {
	var asking errgroup.Group
	asking.SetLimit(maxAsks)
	for _, one := range all {
		asking.Go(func() error { f(one); return nil })
	}
	_ = asking.Wait() // Nothing fails.
}

// watchNodes asks new nodes whether they manage runs, and silent ones whether they are back, until the history closes.
func (h *History) watchNodes() {
	for sleep.For(h.lifetime, watchEvery) == nil {
		due := h.snapshotOf(func(_ identity.NodeID, n *node) bool { return n.isNew() || n.isSilent })
		forEachParallel(slices.Collect(maps.Keys(due.nodes)), func(id identity.NodeID) {
			h.ask(h.lifetime, id, journal.RunQuery{}, noRuns, watchEvery)
		})
	}
}

// noRuns makes the answer of a node empty and cheap, because no run has the zero id.
var noRuns = []identity.UUID{{}}
