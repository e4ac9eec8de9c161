package dispatch

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/journal"
)

const (
	// firstOffers is how many actors learn of a new run at once, or one for each run. The others learn of it with the
	// next chores, if it still waits.
	firstOffers = 16
	maxOffers   = 512 // In one notice.
	// lackTimeout is how long all actors of a name must have refused some runs before these fail.
	lackTimeout = 3 * time.Second
)

// offers has what is known about actors, and what they have been told.
type offers struct {
	actors map[string][]identity.ActorID // By name.
	takers map[identity.NodeID]bool
	proxy  identity.NodeID // It takes the runs for nodes that take none. Zero if no node takes any.
	looked time.Time       // When the fields above were set.

	told  map[order.Line]map[identity.UUID]bool // The actors that know of the runs of a line.
	lacks map[need]*lack
}

// A need is what runs ask of an actor.
type need struct {
	order.Line
	endpoint string
}

// A lack says which actors have refused a need.
type lack struct {
	actors map[identity.UUID]time.Time // When each has last said so.
	since  time.Time                   // Since when all actors of the name have, or zero.
	why    string
}

func newOffers() offers {
	return offers{told: make(map[order.Line]map[identity.UUID]bool), lacks: make(map[need]*lack)}
}

// look brings what is known about actors and nodes up to date, unless it is recent.
func (s *session) look() {
	o := &s.offers
	if s.now.Sub(o.looked) < offerEvery {
		return
	}
	o.actors = make(map[string][]identity.ActorID)
	o.takers = s.cfg.Takers()
	o.proxy = identity.NodeID{}
	o.looked = s.now
	for _, a := range s.cfg.Actors(func(a identity.ActorID) bool { return s.isKnown(a.Name) || s.order.Waiting(a.Name) > 0 }) {
		o.actors[a.Name] = append(o.actors[a.Name], a)
	}
	for node, takes := range o.takers {
		if takes && (o.proxy == identity.NodeID{} || isBefore(node, o.proxy)) {
			o.proxy = node
		}
	}
}

// actorsOf returns the live actors with a name that is known, or for which runs wait.
func (s *session) actorsOf(name string) []identity.ActorID {
	s.look()
	return s.offers.actors[name]
}

// hasTaker reports whether any node takes runs.
func (s *session) hasTaker() bool {
	s.look()
	return s.offers.proxy != identity.NodeID{}
}

// offer tells actors of the runs that they do not know of. If chores are due, it goes through all lines.
func (s *session) offer(isDue bool) {
	for _, line := range s.order.Lines(!isDue) {
		told, actors := s.offers.told[line], s.actorsOf(line.Actor)
		actors = slices.DeleteFunc(slices.Clone(actors), func(a identity.ActorID) bool { return told[a.UUID] })
		if len(actors) == 0 {
			continue
		}
		o := queue.Offer{Line: queue.Line(line)}
		for endpoint, n := range s.order.Ready(line) {
			o.Endpoints, o.Runs = append(o.Endpoints, endpoint), o.Runs+n
		}
		most := math.MaxInt
		if !isDue { // Those that were told before will learn of the new runs when they ask.
			most = max(firstOffers, o.Runs) - len(told)
			rand.Shuffle(len(actors), func(i, j int) { actors[i], actors[j] = actors[j], actors[i] })
		}
		if told == nil {
			told = make(map[identity.UUID]bool)
			s.offers.told[line] = told
		}
		for _, a := range actors[:max(0, min(len(actors), most))] {
			told[a.UUID] = s.offerTo(a, o)
		}
	}
}

// offerTo adds o to the notice of the node that takes runs for an actor, and reports whether there was room.
func (s *session) offerTo(a identity.ActorID, o queue.Offer) bool {
	node := a.Node
	if takes, isKnown := s.offers.takers[node]; isKnown && !takes {
		node = s.offers.proxy
	}
	if node == (identity.NodeID{}) {
		return false
	}
	n := s.noticeFor(node)
	if len(n.Offers) == maxOffers {
		return false
	}
	o.Actor = a
	n.Offers = append(n.Offers, o)
	return true
}

// noteWant records what an actor has said about a line. isDone says that it knows of no further runs now.
func (s *session) noteWant(w *queue.Want, isDone bool) {
	line := order.Line(w.Line)
	if isDone && len(w.Lacks) == 0 {
		delete(s.offers.told[line], w.Actor.UUID)
	}
	for _, endpoint := range w.Lacks {
		n := need{line, endpoint}
		if s.offers.lacks[n] == nil {
			s.offers.lacks[n] = &lack{actors: make(map[identity.UUID]time.Time)}
		}
		s.offers.lacks[n].actors[w.Actor.UUID], s.offers.lacks[n].why = s.now, w.Why
	}
}

// failLacking ends the runs that all actors of their name keep refusing. They would wait in vain.
func (s *session) failLacking() {
	for n, l := range s.offers.lacks {
		maps.DeleteFunc(l.actors, func(_ identity.UUID, said time.Time) bool { return s.now.Sub(said) > lackTimeout })
		actors := s.actorsOf(n.Actor)
		switch {
		case len(l.actors) == 0:
			delete(s.offers.lacks, n)
		case len(actors) == 0 || slices.ContainsFunc(actors, func(a identity.ActorID) bool { return l.actors[a.UUID].IsZero() }):
			l.since = time.Time{}
		case l.since.IsZero() || s.isLoading(n.Actor):
			l.since = s.now
		case s.now.Sub(l.since) >= lackTimeout:
			ids := s.order.Extract(func(k *order.Kind) bool {
				return k.Actor == n.Actor && k.Endpoint == n.endpoint && k.Owner() == n.Owner && !k.Held
			})
			s.endAll(ids, ending{state: journal.RunFailed, reason: "never begun: " + l.why})
			delete(s.offers.lacks, n)
		}
	}
}
