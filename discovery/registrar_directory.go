package discovery

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/directory"
)

// maxPage is the most bytes in one page of a list. Heartbeats share its connection.
const maxPage = 128 << 10

// serveDirectory lets nodes list and watch the registry.
func (r *Registrar) serveDirectory() error {
	s := &directory.Server{ID: r.id, Registry: listedRegistry{r}, Log: &r.changes, PageBytes: payloadLimit(maxPage, r.cfg.Bus)}
	stop, err := s.Serve(r.done, r.cfg.Bus, r.subjects.Realm())
	if err == nil {
		r.stopDirectory = stop
	}
	return err
}

// recordChange passes an event to the watches of nodes. It runs on the loop.
func (r *Registrar) recordChange(e Event) {
	if e.Type == EventReset {
		r.changes.Reset()
	} else if !e.bulk || e.Type == EventActorRegistered { // The end of a node stands for those of its actors.
		r.changes.Add(r.core.changeOf(e))
	}
}

// A listedRegistry implements [directory.Registry]. Each method takes one turn of the loop.
type listedRegistry struct{ r *Registrar }

func (l listedRegistry) IsComplete() (is bool) {
	l.r.onLoop(func() { is = !l.r.core.isUnsettled(time.Now(), "") })
	return is
}

func (l listedRegistry) Nodes() (items []directory.Item) {
	l.r.onLoop(func() {
		for _, inst := range l.r.core.list {
			items = append(items, l.r.core.nodeItem(inst.head.Node))
		}
	})
	return items
}

func (l listedRegistry) Node(id identity.NodeID) (item directory.Item) {
	l.r.onLoop(func() { item = l.r.core.nodeItem(id) })
	return item
}

func (l listedRegistry) Actors(node identity.NodeID, f directory.Filter, after identity.UUID) (items []directory.Item) {
	l.r.onLoop(func() { items = l.r.core.actorItems(node, f, after) })
	return items
}
