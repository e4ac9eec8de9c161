package journal

import (
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Limits of the cancel history.
const (
	// maxCancels is how many cancels the history keeps.
	maxCancels = 64
	// maxCancelEvents is how many events are kept of each cancel. That is enough to show who canceled what,
	// and why.
	maxCancelEvents = 32
	// Requests of one actor with the same reason count as one cancel if they are less than sameCancel apart.
	sameCancel = time.Second
)

// A cancelHistory keeps events of the most recent cancels. Unlike in a ring, other events cannot evict them.
// The zero value is empty.
type cancelHistory struct {
	mu  sync.Mutex // Guards all.
	all []*cancel  // The oldest first.
}

// A cancel groups the requests that one actor made for one reason at about the same time.
type cancel struct {
	who    identity.UUID
	why    string
	last   time.Time              // The time of the first event of the newest wave.
	waves  map[identity.UUID]bool // The cancel ids (Event.Wave) of the requests.
	events []Event
}

// isPlainClose reports whether e only records that an opener canceled its own context without a reason.
// Finished work often ends that way, so the history leaves such events out.
func (e *Event) isPlainClose() bool {
	opener := e.Peer
	if e.Opener {
		opener = e.Actor
	}
	_, why := e.Asked()
	isByOpener := e.Context != (identity.UUID{}) && isItself(e.Canceller, opener)
	return isByOpener && e.Origin.IsZero() && why == "requested"
}

// isItself reports whether the canceller is that actor, and does not act for a user, whose name it would have.
func isItself(canceller, actor identity.ActorID) bool {
	return canceller.Equal(actor) && canceller.Name == actor.Name
}

// reasonIdle is the reason with which a node ends an entity that is not used.
const reasonIdle = "it was idle"

// IsRoutineEnd reports whether e is about an end that nobody has asked for: that of an idle entity, or of an actor
// without work that has ended itself, or whose node has ended it without a reason. There may be millions of these, so
// they must not displace cancels. A node sends one for an idle entity only if its end fails.
func (e *Event) IsRoutineEnd() bool {
	who, why := e.Asked()
	isNode := !who.IsZero() && isItself(who, identity.ActorID{Name: who.Node.Name, UUID: who.Node.UUID})
	if isNode && why == reasonIdle {
		return true
	}
	if e.Kind != ActorCanceled || e.Count != 0 {
		return false
	}
	isOwnNode := isNode && who.Node == e.Actor.Node
	return isItself(who, e.Actor) || isOwnNode && why == "requested"
}

// add records e if it belongs to a cancel that has fewer than maxCancelEvents events. A new cancel evicts the
// oldest one from a full history.
func (c *cancelHistory) add(e *Event) {
	if e.Wave == (identity.UUID{}) || e.isPlainClose() || e.IsRoutineEnd() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	who, why := e.Asked()
	i := slices.IndexFunc(c.all, func(o *cancel) bool { return o.waves[e.Wave] })
	if i < 0 {
		i = slices.IndexFunc(c.all, func(o *cancel) bool {
			return o.who == who.UUID && o.why == why && e.Time.Sub(o.last).Abs() < sameCancel
		})
	}
	if i < 0 {
		c.all = append(c.all, &cancel{who: who.UUID, why: why, waves: make(map[identity.UUID]bool)})
		c.all = c.all[max(0, len(c.all)-maxCancels):]
		i = len(c.all) - 1
	}
	o := c.all[i]
	if len(o.events) < maxCancelEvents {
		if !o.waves[e.Wave] {
			o.waves[e.Wave], o.last = true, e.Time
		}
		o.events = append(o.events, *e)
	}
}

// Cancels returns events of the most recent cancels, even if the ring has dropped them. They show who
// canceled what, and why.
func (c *Collector) Cancels() (events []Event) {
	c.cancels.mu.Lock()
	defer c.cancels.mu.Unlock()
	for _, o := range c.cancels.all {
		events = append(events, o.events...)
	}
	return events
}
