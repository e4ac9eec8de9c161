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
	maxUnserved = 5   // How many reasons the status has for one name.
	// lackTimeout is how long an actor is not offered the runs that it has refused. If all actors of the name refuse
	// for that long an endpoint that none has ever had, its runs fail.
	lackTimeout = 3 * time.Second
	fullTimeout = 3 * time.Second // How long a node counts as full after it has said so.
)

// offers has what is known about actors, and what they have been told.
type offers struct {
	actors    map[string][]identity.ActorID // By name.
	takers    map[identity.NodeID]bool
	proxy     identity.NodeID // It takes the runs for nodes that take none. Zero if no node takes any.
	refreshed time.Time       // When the fields above were set.

	told  map[order.Subqueue]map[identity.UUID]bool // The actors that know of the runs of a subqueue.
	lacks map[need]*lack
	since map[order.Subqueue]time.Time // Since when actors have left offered runs of a subqueue waiting.
	full  map[recipient]time.Time      // When each node has last said that it is at its limit.
}

// A recipient is an actor, for the runs of one subqueue.
type recipient struct {
	order.Subqueue
	actor identity.UUID
}

// A need is what runs ask of an actor.
type need struct {
	order.Subqueue
	endpoint string
}

// A lack says which actors have refused a need.
type lack struct {
	actors map[identity.UUID]time.Time // When each has last said so.
	since  time.Time                   // Since when all actors of the name have, or zero.
	why    string
}

func newOffers() offers {
	return offers{
		told: make(map[order.Subqueue]map[identity.UUID]bool), lacks: make(map[need]*lack),
		since: make(map[order.Subqueue]time.Time), full: make(map[recipient]time.Time),
	}
}

// refreshActors brings what is known about actors and nodes up to date, unless it is recent.
func (s *queueState) refreshActors() {
	o := &s.offers
	if s.round.now.Sub(o.refreshed) < offerEvery {
		return
	}
	o.actors = make(map[string][]identity.ActorID)
	o.takers = s.cfg.Takers()
	o.proxy = identity.NodeID{}
	o.refreshed = s.round.now
	for _, a := range s.cfg.Actors(func(a identity.ActorID) bool { return s.isKnown(a.Name) || s.order.Waiting(a.Name) > 0 }) {
		o.actors[a.Name] = append(o.actors[a.Name], a)
	}
	for node, takes := range o.takers {
		if takes && (o.proxy == identity.NodeID{} || slices.Compare(node.UUID[:], o.proxy.UUID[:]) < 0) {
			o.proxy = node
		}
	}
}

// actorsOf returns the live actors with a name that is known, or for which runs wait.
func (s *queueState) actorsOf(name string) []identity.ActorID {
	s.refreshActors()
	return s.offers.actors[name]
}

// offer tells actors of the runs that they do not know of. If chores are due, it goes through all subqueues.
func (s *queueState) offer(isDue bool) {
	if isDue {
		maps.DeleteFunc(s.offers.since, func(subqueue order.Subqueue, _ time.Time) bool { return !s.order.HasReady(subqueue) })
		maps.DeleteFunc(s.offers.full, func(_ recipient, said time.Time) bool { return s.round.now.Sub(said) > fullTimeout })
	}
	for _, subqueue := range s.order.Subqueues(!isDue) {
		told, actors := s.offers.told[subqueue], s.actorsOf(subqueue.Actor)
		actors = slices.DeleteFunc(slices.Clone(actors), func(a identity.ActorID) bool { return told[a.UUID] })
		if len(actors) == 0 {
			continue
		}
		ready, most := s.order.Ready(subqueue), math.MaxInt
		if !isDue { // Those that were told before will learn of the new runs when they ask.
			most = max(firstOffers, s.offerFor(identity.ActorID{}, subqueue, ready).Runs)
			rand.Shuffle(len(actors), func(i, j int) { actors[i], actors[j] = actors[j], actors[i] })
		}
		if told == nil {
			told = make(map[identity.UUID]bool)
			s.offers.told[subqueue] = told
		}
		for _, a := range actors {
			if len(told) >= most {
				break
			}
			if o := s.offerFor(a, subqueue, ready); o.Runs > 0 {
				told[a.UUID] = s.sendOffer(o)
			}
		}
	}
}

// offerFor returns the offer of the ready runs of a subqueue, without those that the actor has just refused.
func (s *queueState) offerFor(a identity.ActorID, subqueue order.Subqueue, ready map[string]int) queue.Offer {
	o := queue.Offer{Subqueue: queue.Subqueue(subqueue), Actor: a}
	for name, n := range ready {
		endpoint, needs := order.Split(name)
		if needs.Avoid != "" && needs.Avoid == a.Node.Name {
			continue
		}
		if l := s.offers.lacks[need{subqueue, name}]; l == nil || s.round.now.Sub(l.actors[a.UUID]) >= lackTimeout {
			o.Endpoints = append(o.Endpoints, endpoint)
			o.Runs += n
		}
	}
	slices.Sort(o.Endpoints)
	o.Endpoints = slices.Compact(o.Endpoints)
	return o
}

// sendOffer adds o to the notice of the node that takes runs for its actor, and reports whether there was room.
func (s *queueState) sendOffer(o queue.Offer) bool {
	node := o.Actor.Node
	if takes, isKnown := s.offers.takers[node]; isKnown && !takes {
		node = s.offers.proxy
	}
	if node == (identity.NodeID{}) {
		return false
	}
	n := s.round.noticeFor(node)
	if len(n.Offers) == maxOffers {
		return false
	}
	n.Offers = append(n.Offers, o)
	if subqueue := order.Subqueue(o.Subqueue); s.offers.since[subqueue].IsZero() {
		s.offers.since[subqueue] = s.round.now
	}
	return true
}

// noteWant records what an actor has said about a subqueue. isDone says that it knows of no further runs now.
func (s *queueState) noteWant(w *queue.Want, isDone bool) {
	subqueue := order.Subqueue(w.Subqueue)
	if isDone {
		delete(s.offers.told[subqueue], w.Actor.UUID)
	}
	if !s.order.HasReady(subqueue) {
		delete(s.offers.since, subqueue)
	}
	if w.IsFull {
		s.offers.full[recipient{subqueue, w.Actor.UUID}] = s.round.now
	} else if w.Workers > 0 {
		delete(s.offers.full, recipient{subqueue, w.Actor.UUID})
	}
	for _, endpoint := range w.Lacks {
		n := need{subqueue, endpoint}
		if s.offers.lacks[n] == nil {
			s.offers.lacks[n] = &lack{actors: make(map[identity.UUID]time.Time)}
		}
		s.offers.lacks[n].actors[w.Actor.UUID], s.offers.lacks[n].why = s.round.now, w.Why
	}
}

// checkLacks finds the runs that all actors of their name refuse. It ends those whose endpoint is a typo.
func (s *queueState) checkLacks() {
	for n, l := range s.offers.lacks {
		maps.DeleteFunc(l.actors, func(_ identity.UUID, said time.Time) bool { return s.round.now.Sub(said) > 2*lackTimeout })
		actors := s.actorsOf(n.Actor)
		switch {
		case len(l.actors) == 0:
			delete(s.offers.lacks, n)
		case len(actors) == 0 || slices.ContainsFunc(actors, func(a identity.ActorID) bool { return l.actors[a.UUID].IsZero() }):
			l.since = time.Time{}
		case l.since.IsZero() || s.isLoading(n.Actor):
			l.since = s.round.now
		case s.round.now.Sub(l.since) >= lackTimeout && s.mayBeTypo(n.Actor, n.endpoint):
			ids := s.order.Extract(func(k *order.Kind) bool {
				hasNeed := k.Actor == n.Actor && k.Endpoint == n.endpoint && k.Owner() == n.Owner
				return hasNeed && !k.Held && !k.Later
			})
			s.endAll(ids, ending{state: journal.RunFailed, reason: "never begun: " + l.why})
			delete(s.offers.lacks, n)
		}
	}
}

// unserved returns for each name why all of its actors refuse some runs that could begin.
func (s *queueState) unserved() map[string][]string {
	reasons := make(map[string][]string)
	for n, l := range s.offers.lacks {
		if !l.since.IsZero() && s.order.Ready(n.Subqueue)[n.endpoint] > 0 && !slices.Contains(reasons[n.Actor], l.why) {
			all := append(reasons[n.Actor], l.why)
			slices.Sort(all)
			reasons[n.Actor] = all[:min(len(all), maxUnserved)]
		}
	}
	return reasons
}
