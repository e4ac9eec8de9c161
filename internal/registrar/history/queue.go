package history

import (
	"sync"

	"github.com/tandem-actors/tandem/identity"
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
		HowGone: h.gone.how, Versions: h.cfg.Versions, Fork: h.cfg.Fork, Traces: h.cfg.Traces,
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

// managerNodes returns some nodes that manage runs and answer, for clients. Those that drain come last.
func (c nodeSnapshot) managerNodes() []identity.NodeID {
	all := c.where(func(n node) bool { return n.takesQueued && !n.isSilent })
	all = append(all, c.where(func(n node) bool { return n.managesRuns && !n.takesQueued && !n.isSilent })...)
	return all[:min(len(all), maxManagerNodes)]
}
