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
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/release"
	"github.com/tandem-actors/tandem/internal/job/compat"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/finding"
	"github.com/tandem-actors/tandem/internal/serve/drain"
)

// This file refuses our own nodes of a release before release.Previous. The programs of users may be just as old, and
// are left alone. A node of ours is drained, which puts the reason into its log and lets its work finish. Nodes before
// 0.3 cannot be drained, and are only named. Those of 0.6.0 look like the services of users, and are left alone, too.

const (
	// maxNodesAtOnce is how many nodes are asked or drained at a time.
	maxNodesAtOnce = 32
	// namedFor is how long a refused node is still named after its end. A service manager may start it again and again.
	namedFor = time.Minute
	// oldGrace is how long the work of a refused node may go on. SIGTERM shortens that as usual.
	oldGrace = 7 * 24 * time.Hour
)

// refuseOldNodes finds out which processes of unsupported releases are Tandem's own nodes, and drains those. Programs
// of users may be of any release, and are left alone. After a failure, the next call tries again.
func (r *registrar) refuseOldNodes(ctx context.Context) {
	hasOld := !r.oldNodes.isEmpty()
	r.discovery.Internal(door.Key{}).EachNode(func(_ identity.NodeID, version string, _ bool) {
		if version != release.Version && release.IsTooOld(version) {
			hasOld = true
		}
	})
	if !hasOld { // The sorted list is costly in a large cluster.
		return
	}
	// update returns the old processes that are due to be asked what they are.
	forEachNode(ctx, r.oldNodes.update(time.Now(), r.discovery.Nodes()), func(ctx context.Context, node identity.NodeID) {
		r.oldNodes.record(node, r.kindOf(ctx, node.UUID, r.oldNodes.versionOf(node)))
	})
	forEachNode(ctx, r.oldNodes.toDrain(), func(ctx context.Context, node identity.NodeID) {
		_, err := r.drainer()(ctx, node, drain.Request{By: "registrar " + r.cfg.Name, Reason: refusalOfNode(node).Text, Grace: new(oldGrace)})
		// A node recorded as refusedNode is not asked to drain again. ErrNotFound means that the node's release cannot
		// drain, so asking again is pointless.
		if err == nil || errors.Is(err, cluster.ErrNotFound) {
			r.oldNodes.record(node, refusedNode)
		}
	})
}

// forEachNode calls f for all nodes, with a deadline, and waits for the calls.
func forEachNode(ctx context.Context, nodes []identity.NodeID, f func(context.Context, identity.NodeID)) {
	for some := range slices.Chunk(nodes, maxNodesAtOnce) {
		limited, stop := context.WithTimeout(ctx, joinNodeTimeout)
		var wg sync.WaitGroup
		for _, node := range some {
			wg.Go(func() { f(limited, node) })
		}
		wg.Wait()
		stop()
	}
}

// kindOf tells Tandem's own nodes from the programs of users. It returns silentNode if node does not answer.
func (r *registrar) kindOf(ctx context.Context, node identity.UUID, version string) nodeKind {
	if !release.HasServices(version) {
		return r.kindByWork(ctx, node)
	}
	switch isOwn, err := compat.IsOwn(ctx, r.data, r.cfg.Realm, node); {
	case err != nil:
		return silentNode
	case isOwn:
		return ownNode
	}
	return userProgram
}

// kindByWork is kindOf for the releases without services, in which only our own nodes store runs or have pools.
func (r *registrar) kindByWork(ctx context.Context, node identity.UUID) nodeKind {
	// The listed runs do not matter, only the flag Keeps, which says that the node stores runs.
	runs, err := r.journal.RunsOf(ctx, node, journal.RunQuery{Limit: 1}, nil)
	switch {
	case err != nil:
		return silentNode
	case runs.Keeps:
		return ownNode
	}
	// The empty name asks for no details about jobs. An error is harmless, because a presumed user program is asked
	// again later.
	if pools, _ := r.journal.Pools(ctx, node, ""); len(pools) > 0 {
		return ownNode
	}
	return userProgram
}

func refusalOfNode(node identity.NodeID) finding.Finding {
	subject := "node " + node.Name
	return finding.Finding{Code: finding.OldNode, Subject: subject, Text: release.TooOld(subject).Error()}
}

// A nodeKind is what a process of an old release has last turned out to be.
type nodeKind int

const (
	silentNode  nodeKind = iota // It has not answered.
	userProgram                 // It may also be a command, or a node that is still starting.
	ownNode                     // It is ours.
	refusedNode                 // It has been asked to drain.
)

// An oldNode is a process that has sent a heartbeat with an old version, or none.
type oldNode struct {
	kind                nodeKind
	version             string
	isDraining          bool
	isUp                bool
	firstSeen, lastSeen time.Time
	askAt               time.Time // When it is asked again, if it seems to be a user's program.
}

// isOurs reports whether n is known to be one of our own nodes, and not the program of a user.
func (n *oldNode) isOurs() bool { return n.kind == ownNode || n.kind == refusedNode }

// isDue reports whether n must be asked what it is. A seeming program is asked again from time to time, because it may
// be a node that had not started its pools yet.
func (n *oldNode) isDue(now time.Time) bool {
	return n.kind == silentNode || n.kind == userProgram && !now.Before(n.askAt)
}

// oldNodes decides which nodes are asked, drained and named. It does no I/O, and its zero value is ready.
type oldNodes struct {
	mu   sync.Mutex // Guards byID.
	byID map[identity.NodeID]*oldNode
}

func (o *oldNodes) isEmpty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.byID) == 0
}

// update tracks the registry's nodes of unsupported releases, and returns those that should now be asked whether they
// are Tandem's own, which must be drained, or a user's program, which may stay. A node that is gone is forgotten. One
// of Tandem's own is still reported for namedFor, because a service manager may keep restarting it, unless an upgraded
// node took its name.
func (o *oldNodes) update(now time.Time, records []discovery.NodeRecord) (ask []identity.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byID == nil {
		o.byID = make(map[identity.NodeID]*oldNode)
	}
	upgraded := make(map[string]bool)
	for _, record := range records {
		if record.State != discovery.StateUp {
			continue
		}
		if !release.IsTooOld(record.Version) {
			upgraded[record.Node.Name] = true
			continue
		}
		// Without a heartbeat, the node is known only from gossip. It may merely look old, because an old registrar
		// drops the version when it passes a record on.
		if record.LastSeen.IsZero() {
			continue
		}
		n := o.byID[record.Node]
		if n == nil {
			n = &oldNode{firstSeen: now}
			o.byID[record.Node] = n
		}
		n.lastSeen, n.isDraining = now, record.Draining
		n.version = record.Version
	}
	for id, n := range o.byID {
		// The loop above stamped every live node with now.
		n.isUp = n.lastSeen.Equal(now)
		mayReturn := n.isOurs() && !upgraded[id.Name] && now.Sub(n.lastSeen) < namedFor
		switch {
		case !n.isUp && !mayReturn:
			delete(o.byID, id)
		// A node is asked until it answers. One that seems to be a user's program is asked again at askAt, because it
		// may just not have started its pools yet.
		case n.isUp && n.isDue(now):
			n.askAt = now.Add(now.Sub(n.firstSeen)) // Each pause is twice as long as the last.
			ask = append(ask, id)
		}
	}
	return ask
}

// versionOf returns the version that a node has reported. The last update must have listed it.
func (o *oldNodes) versionOf(node identity.NodeID) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.byID[node].version
}

// record notes what a node is. The last update must have listed it.
func (o *oldNodes) record(node identity.NodeID, kind nodeKind) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.byID[node].kind = kind
}

// toDrain returns the outdated processes that still need a request to drain: those that are Tandem's own nodes rather
// than programs of users, are up, and are not draining yet.
func (o *oldNodes) toDrain() (nodes []identity.NodeID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, n := range o.byID {
		if n.kind == ownNode && n.isUp && !n.isDraining {
			nodes = append(nodes, id)
		}
	}
	return nodes
}

// refusals returns sorted findings about Tandem's own nodes that are too old. Programs of users may be of
// any release, and are left out. A restarted node has several ids but one name, so duplicates are removed.
func (o *oldNodes) refusals() (all []finding.Finding) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, n := range o.byID {
		if n.isOurs() {
			all = append(all, refusalOfNode(id))
		}
	}
	slices.SortFunc(all, byText)
	return slices.CompactFunc(all, func(a, b finding.Finding) bool { return a.Subject == b.Subject })
}
