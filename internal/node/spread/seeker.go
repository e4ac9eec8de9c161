package spread

import (
	"slices"

	"github.com/tandem-actors/tandem/identity"
)

// A Seeker finds an actor for one job. It is told what happens, and returns what to do. The zero
// Seeker knows no actor.
type Seeker struct {
	actors []candidate // In the order in which to ask them.
	waits  bool        // One of them has no free worker, so the caller stands in all lines.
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
	Waits                // It has no free worker. The caller is in line.
	Called               // It has called the caller.
	Plain                // It has no line, so it takes what comes.
	Full                 // It takes no more.
	Gone                 // It has ended, or cannot be reached.
	Unfit                // It lacks the endpoint of the job, and always will.
)

// An Act is what to do.
type Act int

// The acts of orders.
const (
	Stand Act = iota // Stand in line at the actor.
	Leave            // Leave that line.
	Use              // Give the job to the actor, and leave all other lines.
	Fail             // Give up: no actor is left.
)

// An Order is an act, with the actor that it is about.
type Order struct {
	Act   Act
	Actor identity.UUID
}

// Know tells which actors there are. Those that are new come last. If the caller is in line
// already, it asks again those that were full.
func (s *Seeker) Know(actors []identity.UUID) []Order {
	s.orders = s.orders[:0]
	known := make(map[identity.UUID]bool, len(s.actors)) // Whether it is there still.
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

// Hear tells what an actor has answered. If it has refused a job after Use, that is [Full], [Gone] or
// [Unfit], and the search goes on.
func (s *Seeker) Hear(actor identity.UUID, a Answer) []Order {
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

// IsWaiting reports whether the caller stands in line, and every actor that was asked has answered.
func (s *Seeker) IsWaiting() bool {
	return s.lines() > 0 && !slices.ContainsFunc(s.actors, func(c candidate) bool { return c.state == asked })
}

// Hurry tells that the actor that was asked first takes its time. The others are asked, too.
func (s *Seeker) Hurry() []Order {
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
			s.order(Stand, c.id)
			lines++
		}
	}
	if lines > 0 {
		return s.orders
	}
	for i := range s.actors { // Nobody can be waited for.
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

// Lines returns in how many lines the caller will stand if it has to wait.
func (s *Seeker) Lines() (lines int) {
	for _, c := range s.actors {
		if c.state != Plain && c.state != Gone && c.state != Unfit {
			lines++
		}
	}
	return min(max(1, lines), MaxLines)
}

// lines returns in how many lines the caller stands, or will when it is answered.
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
