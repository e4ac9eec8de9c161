package daemon

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/serve/drain"
	"github.com/tandem-actors/tandem/journal"
)

// This file refuses our own nodes of a release before release.Previous. The programs of users may be just as
// old, but only our nodes keep runs or have pools. Such a node is drained, which puts the reason into its log and lets
// its work finish. Nodes before 0.3 cannot be drained, and are only named.

const (
	// maxAsked is how many nodes are asked or drained at a time.
	maxAsked = 32
	// namedFor is how long a refused node is still named after its end. A service manager may start it again and again.
	namedFor = time.Minute
	// oldGrace is how long the work of a refused node may go on. SIGTERM shortens that as usual.
	oldGrace = queue.MaxWait
)

// refuseOldNodes asks the nodes of old releases what they are, and drains ours.
func (r *registrar) refuseOldNodes(ctx context.Context) {
	forEachNode(ctx, r.oldNodes.update(time.Now(), r.discovery.Nodes()), func(ctx context.Context, node identity.NodeID) {
		r.oldNodes.record(node, r.kindOf(ctx, node.UUID))
		if r.oldNodes.isStuck(node) && r.isIdle(ctx, node.UUID) {
			_ = r.drainOld(ctx, node, nil) // Its own grace ends those runs. After an error, the next round asks again.
		}
	})
	forEachNode(ctx, r.oldNodes.toDrain(), func(ctx context.Context, node identity.NodeID) {
		if err := r.drainOld(ctx, node, new(oldGrace)); err == nil || errors.Is(err, cluster.ErrNotFound) {
			r.oldNodes.record(node, refusedNode)
		}
	})
}

// drainOld asks node to drain because it is too old. If grace is nil, the node uses its own.
func (r *registrar) drainOld(ctx context.Context, node identity.NodeID, grace *time.Duration) error {
	_, err := r.drainer()(ctx, node, drain.Request{By: "registrar " + r.cfg.Name, Reason: refusalOfNode(node), Grace: grace})
	return err
}

// isIdle reports whether a node says that none of its runs and workers is at work.
func (r *registrar) isIdle(ctx context.Context, node identity.UUID) bool {
	runs, err := r.journal.RunsOf(ctx, node, journal.RunQuery{States: journal.RunRunning, Limit: 1}, nil)
	if err != nil || len(runs.Runs) > 0 {
		return false
	}
	pools, err := r.journal.Pools(ctx, node, "")
	return err == nil && !slices.ContainsFunc(pools, func(p journal.PoolLoad) bool { return p.Busy > 0 })
}

// forEachNode calls f for all nodes, with a deadline, and waits for the calls.
func forEachNode(ctx context.Context, nodes []identity.NodeID, f func(context.Context, identity.NodeID)) {
	for some := range slices.Chunk(nodes, maxAsked) {
		limited, stop := context.WithTimeout(ctx, joinNodeTimeout)
		var wg sync.WaitGroup
		for _, node := range some {
			wg.Go(func() { f(limited, node) })
		}
		wg.Wait()
		stop()
	}
}

// kindOf asks a node what it is.
func (r *registrar) kindOf(ctx context.Context, node identity.UUID) nodeKind {
	runs, err := r.journal.RunsOf(ctx, node, journal.RunQuery{States: journal.RunQueued, Limit: 1}, nil)
	switch {
	case err != nil:
		return silentNode
	case len(runs.Runs) > 0 && runs.Runs[0].State == journal.RunQueued:
		return nodeWithQueue
	case runs.Keeps:
		return ownNode
	}
	if pools, _ := r.journal.Pools(ctx, node, ""); len(pools) > 0 { // After an error, it is asked again later.
		return ownNode
	}
	return userProgram
}

func refusalOfNode(node identity.NodeID) string { return release.TooOld("node " + node.Name).Error() }

// A nodeKind is what a process of an old release has last turned out to be.
type nodeKind int

const (
	silentNode    nodeKind = iota // It has not answered.
	userProgram                   // It may also be a command, or a node that is still starting.
	nodeWithQueue                 // It is ours, and has queued runs in its memory.
	ownNode                       // It is ours, and has none.
	refusedNode                   // It has been asked to drain.
)

// An oldNode is a process that has sent a heartbeat with an old version, or none.
type oldNode struct {
	kind                nodeKind
	isDraining          bool
	isOurs, isUp        bool
	firstSeen, lastSeen time.Time
	askAt               time.Time // When it is asked again, if it seems to be a user's program.
}

// oldNodes decides which nodes are asked, drained and named. It does no I/O, and its zero value is ready.
type oldNodes struct {
	mu   sync.Mutex // Guards byID.
	byID map[identity.NodeID]*oldNode
}

// update follows the nodes of the registry that have no version, and forgets those that are gone. It returns those that
// are due to be asked what they are.
func (o *oldNodes) update(now time.Time, records []discovery.NodeRecord) (ask []identity.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byID == nil {
		o.byID = make(map[identity.NodeID]*oldNode)
	}
	upgraded := make(map[string]bool)
	for _, record := range records {
		switch {
		case record.State != discovery.StateUp:
		case !release.IsTooOld(record.Version):
			upgraded[record.Node.Name] = true
		case record.LastSeen.IsZero(): // An old registrar may have passed it on without its version.
		case o.byID[record.Node] == nil:
			o.byID[record.Node] = &oldNode{firstSeen: now, lastSeen: now, isDraining: record.Draining}
		default:
			o.byID[record.Node].lastSeen = now
			o.byID[record.Node].isDraining = record.Draining
		}
	}
	for id, n := range o.byID {
		n.isUp = n.lastSeen.Equal(now)
		switch {
		case !n.isUp && (!n.isOurs || upgraded[id.Name] || now.Sub(n.lastSeen) >= namedFor):
			delete(o.byID, id)
		case !n.isUp, n.kind == refusedNode && !n.isDraining:
		case n.kind != userProgram || !now.Before(n.askAt):
			n.askAt = now.Add(now.Sub(n.firstSeen)) // Each pause is twice as long as the last.
			ask = append(ask, id)
		}
	}
	return ask
}

// record notes what a node is. The last update must have listed it.
func (o *oldNodes) record(node identity.NodeID, kind nodeKind) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.byID[node]
	n.kind = kind
	n.isOurs = n.isOurs || kind >= nodeWithQueue
}

// isStuck reports whether a node drains with queued runs, as when it has got one just before. It no longer starts them,
// and no node of this release takes them.
func (o *oldNodes) isStuck(node identity.NodeID) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.byID[node]
	return n.isDraining && n.kind == nodeWithQueue
}

// toDrain returns the nodes to drain. There are none while any may have queued runs, because those exist only in its
// memory, and may need the pools of the others.
func (o *oldNodes) toDrain() (nodes []identity.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, n := range o.byID {
		switch {
		case !n.isUp, n.isDraining:
		case n.kind == nodeWithQueue, n.kind == silentNode:
			return nil
		case n.kind == ownNode:
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// refusals returns a sentence for each name of a node of ours that is too old.
func (o *oldNodes) refusals() (texts []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, n := range o.byID {
		if n.isOurs {
			texts = append(texts, refusalOfNode(id))
		}
	}
	slices.Sort(texts)
	return slices.Compact(texts)
}
