package engine

import (
	"slices"

	"github.com/tandem-actors/tandem/internal/actor/driver"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A lane counts the runs that share a limit. The mutex of the [SlotTable] guards it.
type lane struct {
	key         laneKey
	size, taken int
	line        []laneWaiter // In the order of arrival. It is empty unless the lane is full.
	users       int          // The slots and counters that point to it.
	waits       []*RunWait   // The oldest first.
}

// A laneWaiter is a [Slot] or a [counter].
type laneWaiter interface {
	// grant gives it one place. If it wants more, it goes to the end of the line.
	grant() (wantsMore bool)
}

// A laneKey identifies a lane by its shared limit, or else by its actor and its name.
type laneKey struct {
	shared *goworker.SharedLimit // The handlers of an ending actor still count for its successor.
	actor  *Actor
	name   string
}

// laneKeyOf returns the key and the size of the lane of e. The size is zero if e has none.
func (a *Actor) laneKeyOf(e *driver.Endpoint) (key laneKey, size int) {
	if limit := sharedLimitOf(e); limit != nil {
		return laneKey{shared: limit}, limit.Runs
	}
	name, size := a.laneOf(e)
	return laneKey{actor: a, name: name}, size
}

// join adds a user to the lane of an endpoint of a, and returns that lane or nil. a may be nil. t.mu is held.
func (t *SlotTable) join(a *Actor, endpoint string) *lane {
	if a == nil || a.endpoint(endpoint) == nil {
		return nil
	}
	key, size := a.laneKeyOf(a.endpoint(endpoint))
	if size == 0 {
		return nil
	}
	if t.lanes[key] == nil {
		t.lanes[key] = &lane{key: key, size: size}
	}
	t.lanes[key].users++
	return t.lanes[key]
}

// part undoes join. t.mu is held.
func (t *SlotTable) part(l *lane) {
	if l.users--; l.users == 0 {
		delete(t.lanes, l.key)
	}
}

// lineUp grants w the places that are free, and lets it wait for the rest.
func (l *lane) lineUp(w laneWaiter) {
	l.line = append(l.line, w)
	l.free(0)
}

// stepOut ends the wait of w.
func (l *lane) stepOut(w laneWaiter) {
	if i := slices.Index(l.line, w); i >= 0 {
		l.line = slices.Delete(l.line, i, i+1)
	}
}

// free gives back so many places, and grants all that are free.
func (l *lane) free(places int) {
	for l.taken -= places; l.taken < l.size && len(l.line) > 0; l.taken++ {
		w := l.line[0]
		l.line = slices.Delete(l.line, 0, 1)
		if w.grant() {
			l.line = append(l.line, w)
		}
	}
}
