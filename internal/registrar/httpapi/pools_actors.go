package httpapi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

// The values of [NamedPool].Type.
const (
	TypePool   = "pool"
	TypeActor  = "actor"
	TypeEntity = "entity"
	TypeTopic  = "topic"
)

// Pools returns the work of each name.
func (c *Client) Pools(ctx context.Context) (Pools, error) {
	return get[Pools](ctx, c, "v1/pools", nil)
}

// A presence says how the nodes that have a name in the registry have answered.
type presence struct {
	counted, uncounted int  // Nodes.
	isGo               bool // One of them has no pool with that name.
}

// listedName returns the name under which the work of a registered actor is listed.
func listedName(actor string) string {
	if topic, isReader := strings.CutPrefix(actor, work.ReaderPrefix); isReader {
		return work.TopicPrefix + topic
	}
	return actor
}

// addActors adds what a node has reported beside its pools, and returns the names. actors may be nil.
func (s *poolReport) addActors(node identity.NodeID, actors *work.Actors) (names []string) {
	for i := 0; actors != nil && i < len(actors.All); i++ {
		a := &actors.All[i]
		id := identity.ActorID{Name: actorname.Consumer(a.Name), Node: node}
		s.others = append(s.others, journal.PoolLoad{Pool: journal.Pool{Actor: id, Running: a.Running}, Work: a.Work})
		names = append(names, id.Name)
	}
	return names
}

// addPresence notes for each name of h whether its work is known. actors is what h has reported beside its pools, or nil.
func (s *poolReport) addPresence(h *poolHost, hasAnswered bool, actors *work.Actors) {
	hasCounts := make(map[string]bool)
	for i := 0; actors != nil && i < len(actors.All); i++ {
		hasCounts[actorname.Consumer(actors.All[i].Name)] = actors.All[i].Work.CountID != identity.UUID{}
	}
	isComplete := actors != nil && !actors.IsPartial // A name without counts has had no job.
	for name := range h.registered {
		p, isPool := s.presence[name], slices.Contains(h.names, name)
		isCountedPool := isPool && hasAnswered
		if isCountedPool || isComplete || hasCounts[name] {
			p.counted++
		} else {
			p.uncounted++
			if actors != nil {
				s.missed = append(s.missed, name)
			}
		}
		p.isGo = p.isGo || h.hasEverAnswered && !isPool
		s.presence[name] = p
	}
}

// addSilent keeps the names in the list that the silent node h has last reported beside its pools.
func (s *poolReport) addSilent(h *poolHost) {
	s.kept = append(s.kept, h.others...)
	for _, name := range h.others {
		if !h.registered[name] { // Otherwise addPresence counts the node.
			p := s.presence[name]
			p.uncounted++
			s.presence[name] = p
		}
	}
}

// addRecent keeps names of Go code in the list. A node with many names soon forgets the idle ones.
func (s *poolReport) addRecent(names []string) {
	s.kept = append(s.kept, names...)
	for _, name := range names {
		p := s.presence[name]
		p.isGo = true
		s.presence[name] = p
	}
}

// loads returns the work of all names on all nodes.
func (s *poolReport) loads() []journal.PoolLoad { return slices.Concat(s.pools, s.others) }

// addOthers adds the work outside of pools to p, the sum of the pools and the queue of a name. It then says what p is, and
// how much of it is known.
func (p *NamedPool) addOthers(others []journal.PoolLoad, on presence) {
	isSilentPool := p.Partial
	isGo := on.isGo || slices.ContainsFunc(others, func(o journal.PoolLoad) bool { return len(o.Work.Ends) > 0 })
	if len(p.Nodes) > 0 || isSilentPool {
		p.Type = TypePool
	} else if isGo {
		p.Type = goType(p.Name)
	}
	p.Partial = p.Partial || on.uncounted > 0
	p.Uncounted = p.Partial && on.counted == 0 && len(p.Nodes) == 0
	running := 0
	for i := range others {
		w := &others[i].Work
		running += others[i].Running
		p.Waiting += w.Waiting
		if w.Waiting > 0 && len(w.Waits) == 0 {
			p.WaitSeconds = nil
		} else if p.WaitSeconds != nil {
			p.WaitSeconds = new(max(*p.WaitSeconds, toSeconds(work.LongestWait(w.Waits))))
		}
	}
	switch {
	case len(p.Nodes) > 0:
		p.Running += running
	case on.counted > 0: // The runs from the queue are among them.
		p.Running = running
	default:
		p.Running = max(p.Running, running)
	}
}

// goType returns the type of a name that no pool has.
func goType(name string) string {
	switch {
	case actorname.HostedQueue(name) != "":
		return TypeEntity
	case strings.HasPrefix(name, work.TopicPrefix):
		return TypeTopic
	}
	return TypeActor
}

// countID returns the id of the count that the ended jobs of p belong to.
func countID(p *journal.PoolLoad) identity.UUID { return cmp.Or(p.Work.CountID, p.Actor.UUID) }
