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
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits and intervals of questions to nodes.
const (
	watchEvery      = time.Second            // How often new, silent and dead nodes are looked for.
	shortWait       = 500 * time.Millisecond // For a node without which there is an answer, too.
	longWait        = 2 * time.Second        // For the node of the one run that was asked for.
	maxAsks         = 64                     // How many nodes one question asks at a time.
	maxWaiting      = 64                     // How many questions wait for a node that has stalled. Others do without it.
	stalledAfter    = 250 * time.Millisecond
	maxManagerNodes = 8 // How many nodes that keep runs an answer names.
)

// A node is what a history knows about a node that is alive.
type node struct {
	reported        time.Time // When its last report arrived.
	answered        bool      // managesRuns is known.
	managesRuns     bool
	takesQueued     bool      // It takes runs from the queue.
	flaggedAt       time.Time // See [History.flagForDispatcher].
	isSilent        bool      // It has left the last question unanswered.
	areRunsFetched  bool      // All of its runs have been fetched.
	pendingRequests int       // How many questions wait for it.
	unansweredSince time.Time // Since when they have waited without any answer.
	gauge           lag.Gauge // Of its answers.
}

// mustBeAsked reports whether the node may have runs that are not in the store, even if nothing has failed.
func (n node) mustBeAsked() bool { return !n.answered }

// mayHaveRuns reports whether the node may have runs.
func (n node) mayHaveRuns() bool { return !n.answered || n.managesRuns }

// needsFetch reports whether the next poll asks the node for its runs.
func (n node) needsFetch() bool { return !n.areRunsFetched || n.isSilent }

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

// noteReport records what the arrival of the report r proves: the node is alive, and manages runs. r also says whether
// the node takes runs from the queue.
func (h *History) noteReport(id identity.NodeID, r *journal.Report) {
	h.nodes.change(id, func(n *node) {
		n.reported = time.Now()
		n.answered = true
		n.managesRuns = true
		n.isSilent = false
		n.takesQueued = r.Takes
	})
}

// flagForDispatcher marks a node whose report r has an open run that bypassed the queue, and has time limits or a
// parent. The dispatcher must track such a run but never saw it, so the next liveness check passes the node's runs on.
// Call it after putting r into the store.
func (h *History) flagForDispatcher(from identity.NodeID, r *journal.Report) {
	for i := range r.Records {
		run := &r.Records[i].Run
		// LostAfter is how long the run's node may be out of contact, and KilledAfter is the run's timeout. Stored is
		// set for runs from the queue.
		needsDispatcher := max(run.LostAfter, run.KilledAfter) > 0 || run.Ancestors != ""
		if !run.Stored && !run.IsOver() && needsDispatcher {
			h.nodes.change(from, func(n *node) { n.flaggedAt = time.Now() })
			return
		}
	}
}

// A nodeSnapshot has the nodes that are alive at one moment.
type nodeSnapshot struct {
	nodes      map[identity.NodeID]node
	incomplete error // Why nodes may be missing.
	// mayLackEnds says that clients may have been told ends that are not stored yet.
	mayLackEnds bool
}

// everyNode makes snapshotOf copy all nodes.
func everyNode(identity.NodeID, *node) bool { return true }

// snapshotOf updates the table of live nodes from the registry, and copies those for which keep returns true. keep runs
// under the table's lock.
func (h *History) snapshotOf(keep func(identity.NodeID, *node) bool) nodeSnapshot {
	isAlive, incomplete := h.cfg.Nodes()
	// The registry may lack nodes, because the registrar just started or is cut off. The results of runs may then reach
	// the store late, so until backWait after that, snapshots carry a flag that results may be missing.
	if incomplete != nil {
		h.outage.prolong(backWait)
	}
	c := nodeSnapshot{make(map[identity.NodeID]node), incomplete, h.outage.lasts()}
	t := &h.nodes
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, alive := range isAlive {
		if alive && t.all[id] == nil {
			t.all[id] = new(node)
		}
	}
	for id, n := range t.all {
		// The first report of a node may arrive before the registry knows the node.
		if alive, isKnown := isAlive[id]; alive || !isKnown && time.Since(n.reported) < longWait {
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

// ask fetches the runs of q, or those with ids, from a node and stores them. It also records the node's abilities, and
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
		// The runs of a silent node may be declared lost, so all must be fetched and checked again when it is back.
		n.areRunsFetched = n.areRunsFetched && err == nil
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
	entries := make([]*store.Entry, len(answer.Runs))
	for i, r := range answer.Runs {
		// A list has no arguments or output. FromList lets the node's full report replace the entry later.
		entries[i] = partialEntry(r, store.FromList)
	}
	if len(entries) > 0 {
		// Nothing waits for the write, so it needs no callback.
		h.entries.Put(entries, nil)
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

// watchNodes polls the live nodes until the history closes. It delivers the cancels that were stored while a node was
// unreachable, and fetches the runs of new nodes. Nodes that left the last request unanswered are asked too, to notice
// when they are back.
func (h *History) watchNodes() {
	for sleep.For(h.lifetime, watchEvery) == nil {
		hasCancels, err := h.entries.NodesWithCancels(h.lifetime)
		c := h.snapshotOf(func(id identity.NodeID, n *node) bool { return hasCancels[id.UUID] || n.needsFetch() })
		// This registrar's database may not be the cluster's. So its cancels wait until the other registrars are known
		// to use the same one.
		if err == nil && h.checkSameStore() == nil {
			forEachParallel(slices.DeleteFunc(slices.Collect(maps.Keys(c.nodes)), func(id identity.NodeID) bool { return !hasCancels[id.UUID] }), h.deliverCancels)
		}
		forEachParallel(c.where(node.needsFetch), h.copyRuns)
	}
}

// copyRuns fetches all runs of a node into the store, page by page, because its reports may have gone only to other
// registrars. Runs that are open there but were declared lost get a cancel. After a failure, the node is not marked as
// fetched, so the next poll tries again.
func (h *History) copyRuns(id identity.NodeID) {
	for q := (journal.RunQuery{Limit: journal.MaxPage}); ; {
		// ask also stores the runs of the page. With nil for the ids, q selects them. watchEvery is the timeout.
		page, ok := h.ask(h.lifetime, id, q, nil, watchEvery)
		if !ok {
			return
		}
		var open []identity.UUID
		for _, r := range page.Runs {
			if !r.IsOver() {
				open = append(open, r.ID)
			}
		}
		stored, err := h.entries.Get(h.lifetime, open, false /* no bodies */)
		if err != nil {
			return
		}
		for _, e := range stored {
			h.cancelIfLost(id, e)
		}
		if !page.More || len(page.Runs) == 0 {
			h.nodes.change(id, func(n *node) { n.areRunsFetched = true })
			return
		}
		last := page.Runs[len(page.Runs)-1].ID
		// The page must end before the cursor q.Before, or a faulty node could keep this loop going.
		if !q.Selects(&journal.Run{ID: last}) {
			return
		}
		q.Before = last
		// An empty write waits for the pending entries, so that fetching does not outrun the disk.
		_ = h.entries.Write(h.lifetime, nil)
	}
}
