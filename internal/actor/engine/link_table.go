package engine

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"

	actorcontext "github.com/tandem-actors/tandem/context"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/chunks"
	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/transport"
)

// A LinkTable holds the links of a node. It sends control messages over them, and is the failure detector for their
// peers: when a peer is lost, it ends all contexts with that peer. It knows nothing of the node's actors.
type LinkTable struct {
	host       *driver.Host
	life       *lifecycle
	bus        transport.Bus            // Says whether this node is connected. It is set when the node listens.
	registry   func() *discovery.Client // A function, because the node joins the registry after it listens.
	background *sync.WaitGroup          // Runs work that must not block the reader of a link.
	limits     actorcontext.Limits      // The timeouts after which a peer counts as lost.

	here      *Link         // The node's link with itself.
	arrivals  arrivals      // Chunked values that this node is receiving.
	beats     atomic.Uint32 // Heartbeats so far.
	checkSoon chan struct{} // Asks for a check of the links before the next heartbeat.
	outage    outage        // The latest outage. Only the heartbeat uses it.
	restored  uint64        // Port.Restored at the last beat. Only the heartbeat uses it.

	mu     sync.RWMutex // Guards byPeer. It is locked before the mutex of a link. Nothing waits while holding it.
	byPeer map[identity.UUID]*Link
}

// newLinkTable returns a table that has only the node's link with itself.
func newLinkTable(host *driver.Host, life *lifecycle, background *sync.WaitGroup, registry func() *discovery.Client) *LinkTable {
	cfg := &host.Cfg
	t := &LinkTable{
		host: host, life: life, registry: registry, background: background,
		limits: actorcontext.Limits{
			// Peers are checked only once per Heartbeat, and a loss must still be noticed within LinkTimeout.
			Silence: cfg.LinkTimeout - cfg.Heartbeat,
			Refusal: cmp.Or(cfg.Refusal, cfg.LinkTimeout/8),
			Grace:   cfg.ResumeGrace,
		},
		checkSoon: make(chan struct{}, 1),
		byPeer:    make(map[identity.UUID]*Link),
	}
	t.here = &Link{table: t, id: host.ID.Node, local: true}
	t.arrivals.links, t.arrivals.Arrivals = t, chunks.NewArrivals(cfg.MaxMessage)
	return t
}

// Link returns the link with a node, and creates it if there is none.
func (t *LinkTable) Link(id identity.NodeID) *Link {
	if id.UUID == t.host.ID.UUID {
		return t.here
	}
	if l := t.LinkTo(id.UUID); l != nil {
		return l
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.byPeer[id.UUID] // Another goroutine may have created it meanwhile.
	if l == nil {
		l = &Link{table: t, id: id, turn: make(chan struct{}, 1), sides: make(map[sideKey]*driver.Side)}
		t.byPeer[id.UUID] = l
	}
	return l
}

// LinkTo returns the link with a node, nil if there is none.
func (t *LinkTable) LinkTo(node identity.UUID) *Link {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byPeer[node]
}

// AllLinks returns every link, the local one first. It expands all local calls, so that their sides are on that
// link.
func (t *LinkTable) AllLinks() []*Link {
	t.host.ExpandAll()
	t.mu.RLock()
	defer t.mu.RUnlock()
	all := []*Link{t.here}
	for _, l := range t.byPeer {
		all = append(all, l)
	}
	return all
}

// allSides returns the sides on all links.
func (t *LinkTable) allSides() (all []*driver.Side) {
	for _, l := range t.AllLinks() {
		all = append(all, l.Contexts()...)
	}
	return all
}

// allParents returns this node's side of each context that it has opened.
func (t *LinkTable) allParents() (all []*driver.Parent) {
	for _, s := range t.allSides() {
		if parent := s.AsParent(); parent != nil {
			all = append(all, parent)
		}
	}
	return all
}

// add enters s into the table of its link, like [Link.add]. It fails if the node is closed.
func (t *LinkTable) add(l *Link, s *driver.Side, begin func() error) error {
	if t.life.closed.Load() {
		return fault.ErrClosed
	}
	return l.add(s, func() error {
		// End sets closed, and then lists the sides under the link's lock. So it finds s, unless s is refused here. A
		// later check would refuse a context whose opening is already in the port.
		if t.life.closed.Load() {
			return fault.ErrClosed
		}
		if begin == nil {
			return nil
		}
		return begin()
	})
}

// addWaiting enters a parent's side whose opening has to wait, so that it learns when the link is lost or
// the node closes. It returns the link that has the side: l may have been retired meanwhile.
func (t *LinkTable) addWaiting(l *Link, s *driver.Parent) (*Link, error) {
	for {
		s.SetLink(l)
		if err := t.add(l, &s.Side, nil); !errors.Is(err, errStale) {
			return l, err
		}
		l = t.Link(l.id)
	}
}
