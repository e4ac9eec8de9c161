package history

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process/memlimit"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch"
	"github.com/tandem-actors/tandem/internal/registrar/history/replica"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// onHold is the reason of a queued run that waits for an operator.
const onHold = "on hold: the history may lack changes, as after a restore or a recovery, so this run may have run; release it with: tandem queue release"

// serveQueue starts the dispatcher of the queue. That needs Config.Actors, without which nodes hear that there is no queue.
func (h *History) serveQueue() error {
	if h.cfg.Actors == nil {
		stop, err := journal.DenyQueue(h.cfg.Bus, h.cfg.Realm)
		if err == nil {
			h.unsubscribes = append(h.unsubscribes, stop)
		}
		return err
	}
	cfg := dispatch.Config{
		Store: h, Bus: h.cfg.Bus, Realm: h.cfg.Realm, Name: h.cfg.Self.Name, Logger: h.log, QueueFor: h.cfg.QueueFor,
		Actors: h.cfg.Actors, Nodes: h.cfg.Nodes, Takers: h.takers, Room: h.queueRoom(), Gone: h.takeGone, Past: past{h.entries},
		KeptCancels: h.keptCancels, Versions: h.cfg.Versions, Fork: h.cfg.Fork, Traces: h.cfg.Traces,
		Needed: h.entries.Needed, MemoryLimit: memlimit.Get(), Machines: h.cfg.Machines, RefusedNodes: h.cfg.RefusedNodes,
	}
	d, err := dispatch.Start(cfg)
	h.dispatcher.Store(d)
	return err
}

// isLeader reports whether this registrar serves the queue now.
func (h *History) isLeader() bool {
	d := h.dispatcher.Load()
	return d != nil && d.IsLeader()
}

// queueRoom returns the function for [dispatch.Config].Room. The queue may take three quarters of the history's size.
func (h *History) queueRoom() func() (int64, bool) {
	lasts := sync.OnceValue(func() bool { return h.entries.Status().IsDurable && !h.cfg.IsTemporary }) // There is a file when a leader term has begun.
	return func() (int64, bool) { return store.QueueShare(h.entries.Limit()), lasts() }
}

// HasUnbegun reports whether the registrar's own file may have a queued run that has not begun.
func (h *History) HasUnbegun() bool {
	files, ok := h.entries.(*replica.Store)
	return ok && files.HasUnbegun()
}

// HasWork reports whether the store may have a run in any state, or a schedule.
func (h *History) HasWork() bool {
	files, ok := h.entries.(*replica.Store)
	return !ok || files.HasWork()
}

// takers returns whether each node that answers takes runs from the queue. Nodes that never answered, or missed the
// last request, are left out.
func (h *History) takers() map[identity.NodeID]bool {
	takes := make(map[identity.NodeID]bool)
	h.snapshotOf(func(id identity.NodeID, n *node) bool {
		if n.answered && !n.isSilent {
			takes[id] = n.takesQueued
		}
		return false // No copy is needed.
	})
	return takes
}

// managerNodes returns nodes that manage runs and answer. The list is sent to clients with lists of runs, so it is cut
// to maxManagerNodes. Of those that take runs from the queue, the one with the lowest uuid comes first, so that all
// registrars choose the same node. The choice matters when one node must accept cancels on behalf of runs that are
// still queued.
func (c nodeSnapshot) managerNodes() []identity.NodeID {
	all := c.where(func(n node) bool { return n.managesRuns && !n.isSilent })
	first := -1
	for i, id := range all {
		if c.nodes[id].takesQueued && (first < 0 || bytes.Compare(id.UUID[:], all[first].UUID[:]) < 0) {
			first = i
		}
	}
	if first > 0 {
		all[0], all[first] = all[first], all[0]
	}
	return all[:min(len(all), maxManagerNodes)]
}

// serversIn returns the nodes in c that manage runs, answer, and belong to servers rather than worker machines.
// Draining ones are included. Only such nodes may cancel all queued runs of an owner. They are sorted by uuid, so that
// all registrars choose the same one for that.
func (h *History) serversIn(c nodeSnapshot) []identity.NodeID {
	all := c.where(func(n node) bool { return n.managesRuns && !n.isSilent })
	all = slices.DeleteFunc(all, func(id identity.NodeID) bool { return !h.cfg.IsServer(id) })
	slices.SortFunc(all, func(a, b identity.NodeID) int { return bytes.Compare(a.UUID[:], b.UUID[:]) })
	return all
}

// standInWait is how long the store may take to find a queued run, and a node to open its stand-in.
const standInWait = time.Second

// StandIn makes queued runs visible to a search of the nodes for an id, or for the work of an owner. No node has such a
// run yet, so StandIn asks one to open a placeholder request, through which the run can be canceled. The error says why
// the search may miss queued runs.
func (h *History) StandIn(id, owner string) error {
	// Without a dispatcher, there is no queue.
	if h.dispatcher.Load() == nil {
		return nil
	}
	q := journal.RunQuery{ID: id, By: owner, States: journal.RunQueued, Limit: 1}
	// A slow store must not hold up the caller's search for running work.
	reading, stopReading := context.WithTimeout(h.lifetime, standInWait)
	defer stopReading()
	// IsOpen excludes runs that ended or were declared lost, and Stored marks the runs of the registrars' queue. One
	// match is enough, because one placeholder covers all runs of an owner.
	found, _, err := h.entries.Runs(reading, q, func(e *store.Entry) bool { return e.IsOpen() && e.Record.Run.Stored && q.Selects(&e.Record.Run) })
	if err != nil || len(found) == 0 {
		return err
	}
	selection, c := queue.Selection{Owner: owner}, h.snapshotOf(everyNode)
	if id != "" {
		selection = queue.Selection{Run: found[0].ID(), Owner: found[0].Record.Run.By}
	}
	// The placeholder needs a node that answers and takes runs from the queue. All registrars put the same node first,
	// so that they do not open placeholders on different nodes.
	managerNodes := slices.DeleteFunc(c.managerNodes(), func(n identity.NodeID) bool { return !c.nodes[n].takesQueued })
	// Only the nodes built into the cluster's servers may cancel all runs of an owner; those of worker machines may
	// not. IsServer is nil if every node has that right.
	if id == "" && h.cfg.IsServer != nil {
		managerNodes = h.serversIn(c)
	}
	if len(managerNodes) == 0 {
		return fmt.Errorf("run %s waits in the queue, and no node is up to stand for it; cancel it as a run", journal.Short(found[0].ID()))
	}
	ctx, stop := context.WithTimeout(h.lifetime, standInWait)
	defer stop()
	if _, err := h.cfg.Bus.Request(ctx, queue.NoticeSubject(h.cfg.Realm, managerNodes[0].UUID), queue.Marshal(queue.Notice{StandIn: &selection})); err != nil {
		return fmt.Errorf("node %v does not answer", managerNodes[0])
	}
	return nil
}
