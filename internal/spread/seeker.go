package spread

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A Seeker finds an actor for one job. Its methods take events and return orders, which are valid until the
// next event. The zero Seeker knows no actor.
type Seeker struct {
	actors []candidate // In the order in which to ask them.
	waits  bool        // An actor is busy or slow, so the caller joins all queues.
	orders []Order
}

// A candidate is an actor as the Seeker sees it.
type candidate struct {
	id    identity.UUID
	state Answer
}

// An Answer is what is known of an actor.
type Answer int

// The answers of actors.
const (
	fresh  Answer = iota // It was not asked yet.
	asked                // It has not answered yet.
	Waits                // It has no free worker. The caller is in its queue.
	Called               // It has called the caller.
	Plain                // It has no queue, so it takes any job at once.
	Full                 // Its queue is full.
	Gone                 // It has ended, or cannot be reached.
	Unfit                // It lacks the endpoint of the job, and always will.
)

// An Act is the kind of an [Order].
type Act int

// The acts of orders.
const (
	Join  Act = iota // Join the queue of the actor.
	Leave            // Leave the queue of the actor.
	Use              // Give the job to the actor, and leave all other queues.
	Fail             // Give up: no actor is left.
)

// An Order is an act, with the actor that it is about.
type Order struct {
	Act   Act
	Actor identity.UUID
}

// SetActors updates the list of actors that exist. New ones are asked last. If the caller is already waiting,
// actors that were full are asked again.
func (s *Seeker) SetActors(actors []identity.UUID) []Order {
	s.orders = s.orders[:0]
	known := make(map[identity.UUID]bool, len(s.actors)) // The value is true if the actor still exists.
	for _, c := range s.actors {
		known[c.id] = false
	}
	for _, id := range actors {
		if _, old := known[id]; !old {
			s.actors = append(s.actors, candidate{id: id})
		}
		known[id] = true
	}
	for i := range s.actors {
		switch c := &s.actors[i]; {
		case c.state == Unfit:
		case !known[c.id]:
			if c.state == asked || c.state == Waits {
				s.order(Leave, c.id)
			}
			c.state = Gone
		case c.state == Gone || c.state == Full && s.waits:
			c.state = fresh
		}
	}
	return s.next()
}

// Receive handles the answer of an actor. If the actor has refused the job after Use, the answer is [Full],
// [Gone] or [Unfit], and the search goes on.
func (s *Seeker) Receive(actor identity.UUID, a Answer) []Order {
	s.orders = s.orders[:0]
	if c := s.find(actor); c != nil && c.state != Gone && c.state != Unfit {
		c.state = a
		if a == Called || a == Plain && !slices.ContainsFunc(s.actors, func(c candidate) bool { return c.state == Waits }) {
			return s.use(c)
		}
		s.waits = s.waits || a == Waits
	}
	return s.next()
}

// IsWaiting reports whether the caller is in a queue, and every actor that was asked has answered.
func (s *Seeker) IsWaiting() bool {
	return s.lines() > 0 && !slices.ContainsFunc(s.actors, func(c candidate) bool { return c.state == asked })
}

// AskAll asks the other actors too. The caller uses it when the first actor is slow to answer.
func (s *Seeker) AskAll() []Order {
	s.orders = s.orders[:0]
	s.waits = true
	return s.next()
}

// next asks one actor after the other until one has no free worker, and then all.
func (s *Seeker) next() []Order {
	lines := s.lines()
	for i := range s.actors {
		if c := &s.actors[i]; c.state == fresh && (lines == 0 || s.waits && lines < MaxLines) {
			c.state = asked
			s.order(Join, c.id)
			lines++
		}
	}
	if lines > 0 {
		return s.orders
	}
	for i := range s.actors { // No queue is left to wait in, so use an actor without one.
		if c := &s.actors[i]; c.state == Plain {
			return s.use(c)
		}
	}
	s.order(Fail, identity.UUID{})
	return s.orders
}

// use gives the job to c. Should c refuse it, the others are asked again.
func (s *Seeker) use(c *candidate) []Order {
	s.waits = false
	for i := range s.actors {
		if o := &s.actors[i]; o != c && (o.state == asked || o.state == Waits) {
			o.state = fresh
		}
	}
	s.order(Use, c.id)
	return s.orders
}

// Lines returns how many queues the caller will join if it has to wait.
func (s *Seeker) Lines() (lines int) {
	for _, c := range s.actors {
		if c.state != Plain && c.state != Gone && c.state != Unfit {
			lines++
		}
	}
	return min(max(1, lines), MaxLines)
}

// lines returns how many queues the caller has joined or has asked to join.
func (s *Seeker) lines() (lines int) {
	for _, c := range s.actors {
		if c.state == asked || c.state == Waits {
			lines++
		}
	}
	return lines
}

func (s *Seeker) find(id identity.UUID) *candidate {
	for i := range s.actors {
		if s.actors[i].id == id {
			return &s.actors[i]
		}
	}
	return nil
}

func (s *Seeker) order(a Act, actor identity.UUID) { s.orders = append(s.orders, Order{a, actor}) }
