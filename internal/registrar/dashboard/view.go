package dashboard

import (
	"cmp"
	"encoding/json"
	"hash/maphash"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
)

// Limits of what a page gets at once.
const (
	maxNodes  = 200 // Nodes. If there are more, suspect ones come first.
	maxActors = 200 // Actors that are shown one by one. If there are more, similar names form groups.
	maxGroups = 12  // Groups of a node.
)

// An encodedView is a View in the form that pages get.
type encodedView struct {
	taken  time.Time
	health json.RawMessage // an encoded health
	actors json.RawMessage // an encoded groups

	source                 uint64 // Identifies the encoder. It is not zero.
	healthHash, actorsHash uint64
}

// A health lists the nodes and their states.
type health struct {
	Registrar string     `json:"registrar"`
	Degraded  string     `json:"degraded,omitempty"`
	Now       time.Time  `json:"now"` // The registrar's clock; the browser's may differ.
	Nodes     []nodeInfo `json:"nodes"`
	More      int        `json:"more,omitempty"` // Nodes that are left out.
	Up        int        `json:"up"`             // Without clients.
	Clients   int        `json:"clients"`
	Suspect   int        `json:"suspect"`
	Actors    int        `json:"actors"` // Actors on nodes that are up.
}

type nodeInfo struct {
	UUID     identity.UUID   `json:"uuid"`
	Name     string          `json:"name"`
	State    discovery.State `json:"state"`
	Reason   string          `json:"reason,omitempty"`
	Actors   int             `json:"actors"`
	Seen     time.Time       `json:"seen,omitzero"`
	Draining bool            `json:"draining,omitempty"`
	Client   bool            `json:"client,omitempty"` // Whether it runs no actors and is outside the ring.
}

// groups are the actors on each node, by the node's uuid.
type groups map[string][]group

// A group is one actor, or several with similar names on one node.
type group struct {
	Name  string        `json:"name"`
	Count int           `json:"count"`
	UUID  identity.UUID `json:"uuid,omitzero"`  // Of the actor, if it is the only one.
	More  bool          `json:"more,omitempty"` // Whether it stands for all actors that are left out.
}

// An encoder encodes each View once, for all pages.
type encoder struct {
	mu   sync.Mutex   // Guards what follows.
	seed maphash.Seed // Random, so that a registrar's hashes differ after a restart.
	last *encodedView
}

// encode returns v as JSON, with hashes that tell whether a page already has it. The result is reused until the time of
// the view changes. Its source is never zero, because zero stands for a page that has received nothing yet.
func (e *encoder) encode(v View) *encodedView {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.last == nil {
		e.seed = maphash.MakeSeed()
	}
	if e.last == nil || !e.last.taken.Equal(v.Taken) {
		v = v.withoutAnnouncers()
		nodes, h := healthOf(v)
		states, actors := encode(h), encode(groupActors(v.Actors, nodes))
		// The seed is random, so source identifies this process. A page thereby notices a restart or another registrar.
		source := maphash.String(e.seed, "source") | 1
		e.last = &encodedView{v.Taken, states, actors, source, maphash.Bytes(e.seed, states), maphash.Bytes(e.seed, actors)}
	}
	return e.last
}

// withoutAnnouncers returns a copy of v that neither lists nor counts the actors which announce the tools of apps. No
// user has started these, or can call them.
func (v View) withoutAnnouncers() View {
	hidden := make(map[identity.UUID]int)
	actors := make([]discovery.Record, 0, len(v.Actors))
	for i := range v.Actors {
		if a := &v.Actors[i]; job.IsAnnouncer(a.Actor.Name, a.Endpoints) {
			hidden[a.Actor.Node.UUID]++
		} else {
			actors = append(actors, *a)
		}
	}
	v.Actors, v.Nodes = actors, slices.Clone(v.Nodes)
	for i := range v.Nodes {
		n := &v.Nodes[i]
		n.Actors = max(n.Actors-hidden[n.Node.UUID], 0)
	}
	return v
}

// encode returns v as JSON. It panics on failure, because it is called only with types that can be encoded.
func encode(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return text
}

// healthOf counts the nodes of v by state, and lists up to maxNodes of them, preferring suspect ones. shown has the
// uuids of the listed nodes. A healthy node that hosts no work, such as a command, counts as a client. Membership in
// the gossip ring tells an idle node from a client, so the ring is read only if some node has no actors.
func healthOf(v View) (shown map[identity.UUID]bool, h health) {
	h = health{Registrar: v.Registrar, Degraded: v.Degraded, Now: v.Taken, Nodes: []nodeInfo{}}
	inRing := make(map[identity.UUID]bool)
	if v.Ring != nil && slices.ContainsFunc(v.Nodes, func(n discovery.NodeRecord) bool { return n.Actors == 0 }) {
		for _, m := range v.Ring() {
			inRing[m.ID] = true
		}
	}
	for _, n := range v.Nodes {
		// A silent or draining node is outside the ring as well, so only a healthy one can be classified as a client.
		isHealthy := n.State == discovery.StateUp && !n.Draining
		// A node has a GuestAddr if it wanted to join the ring, but found no room.
		mayHostWork := n.Actors != 0 || inRing[n.Node.UUID] || n.GuestAddr != ""
		isClient := isHealthy && !mayHostWork
		switch {
		case isClient:
			h.Clients++
		case n.State == discovery.StateUp:
			h.Up++
			h.Actors += n.Actors
		case n.State == discovery.StateSuspect:
			h.Suspect++
		}
		h.Nodes = append(h.Nodes, nodeInfo{n.Node.UUID, n.Node.Name, n.State, n.Reason, n.Actors, n.LastSeen, n.Draining, isClient})
	}
	// More counts the nodes that are left out.
	if h.More = len(h.Nodes) - maxNodes; h.More > 0 {
		slices.SortStableFunc(h.Nodes, func(a, b nodeInfo) int { return cmp.Compare(urgency(b.State), urgency(a.State)) })
		h.Nodes = h.Nodes[:maxNodes]
	}
	h.More = max(h.More, 0)
	slices.SortFunc(h.Nodes, func(a, b nodeInfo) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.Seen.Compare(b.Seen), strings.Compare(a.UUID.String(), b.UUID.String()))
	})
	shown = make(map[identity.UUID]bool)
	for _, n := range h.Nodes {
		shown[n.UUID] = true
	}
	return shown, h
}

// urgency ranks the states by which nodes are kept when there are more than maxNodes.
func urgency(s discovery.State) int {
	return map[discovery.State]int{discovery.StateSuspect: 2, discovery.StateUp: 1}[s]
}

// groupActors returns the actors by the uuid of their node. Up to maxActors are listed individually. If there are more,
// it limits what the browser gets: actors whose names differ only in numbers form a group, and the smallest groups of a
// node are merged so that maxGroups remain. It then also skips the nodes that the page does not show, which are those
// missing from nodes.
func groupActors(actors []discovery.Record, nodes map[identity.UUID]bool) groups {
	byNode := make(groups)
	if len(actors) <= maxActors {
		for _, a := range actors {
			node := a.Actor.Node.UUID.String()
			byNode[node] = append(byNode[node], group{Name: a.Actor.Name, Count: 1, UUID: a.Actor.UUID})
		}
		return byNode
	}
	type key struct {
		node identity.UUID
		stem string
	}
	found := make(map[key]*group)
	for i := range actors {
		a := &actors[i].Actor
		if !nodes[a.Node.UUID] {
			continue
		}
		k := key{a.Node.UUID, maskNumbers(a.Name)}
		if g := found[k]; g != nil {
			// With a second member, the group no longer stands for one actor, and shows the masked name.
			g.Name, g.UUID = k.stem, identity.UUID{}
			g.Count++
			continue
		}
		found[k] = &group{Name: a.Name, Count: 1, UUID: a.UUID}
	}
	for k, g := range found {
		node := k.node.String()
		byNode[node] = append(byNode[node], *g)
	}
	for node, all := range byNode {
		byNode[node] = largest(all)
	}
	return byNode
}

// largest returns the largest groups. If some are left out, the last one stands for them.
func largest(groups []group) []group {
	slices.SortFunc(groups, func(a, b group) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Name, b.Name), strings.Compare(a.UUID.String(), b.UUID.String()))
	})
	if len(groups) <= maxGroups {
		return groups
	}
	rest := group{More: true}
	for _, g := range groups[maxGroups-1:] {
		rest.Count += g.Count
	}
	return append(groups[:maxGroups-1], rest)
}

// maskNumbers replaces each number in a name by "#", so that similar names are equal: "feed-17" becomes "feed-#". The
// page's script applies the same rule.
func maskNumbers(name string) string {
	if !strings.ContainsAny(name, "0123456789") {
		return name
	}
	var b strings.Builder
	isInNumber := false
	for _, r := range name {
		isDigit := r >= '0' && r <= '9'
		if isDigit && !isInNumber {
			b.WriteByte('#')
		} else if !isDigit {
			b.WriteRune(r)
		}
		isInNumber = isDigit
	}
	return b.String()
}
