package calls

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/protocol/work"
)

const (
	// Limit (history): Names of Go actors and kinds of entities whose jobs a node counts for the dashboard: {}, with
	// {maxFunctions} functions. Further names have no figures until others have been idle for {crowdedIdle}.
	maxNames     = 256
	maxFunctions = 4096

	maxIdle     = time.Hour        // Until a name without jobs is forgotten.
	crowdedIdle = 30 * time.Second // The same while room is short. Registrars have read its counts by then.
	sweepEvery  = 5 * time.Second
)

// An endTable counts the ended jobs of each name and function. The zero value is ready.
type endTable struct {
	names     map[string]*nameEnds
	functions int // Of all names.
	sweptAt   time.Time

	missed    work.Counts // Of the names that found no room since the last sweep.
	hasMissed bool        // There were some in the crowdedIdle before that sweep.
	missedAt  time.Time
}

// A nameEnds has the counts of one name.
type nameEnds struct {
	id        identity.UUID
	functions map[string]*work.Counts // The empty name stands for those that found no room.
	pools     int                     // See [Table.AddPool].
	isClosed  bool                    // Its last pool is gone. The last jobs of that pool must not pass for those of a Go actor.
	ended     int64                   // The sum at the last sweep.
	usedAt    time.Time               // The last sweep that found a new sum, or a pool.
}

// countsOf returns where the jobs of a function count.
func (t *endTable) countsOf(name, function string) *work.Counts {
	if t.names[name] == nil && len(t.names) >= maxNames {
		return &t.missed
	}
	n := t.enter(name)
	isFull := len(n.functions) >= work.MaxEnds-1 || t.functions >= maxFunctions && n.pools == 0
	if n.functions[function] == nil && isFull {
		function = ""
	}
	if n.functions[function] == nil {
		n.functions[function] = new(work.Counts)
		t.functions++
	}
	return n.functions[function]
}

// enter returns the counts of a name, which it creates if necessary.
func (t *endTable) enter(name string) *nameEnds {
	if t.names == nil {
		t.names = make(map[string]*nameEnds)
	}
	if t.names[name] == nil {
		t.names[name] = &nameEnds{id: identity.New(), functions: make(map[string]*work.Counts), usedAt: t.sweptAt}
	}
	return t.names[name]
}

// sweep forgets idle names, and reports whether there were any.
func (t *endTable) sweep(now time.Time) (hasForgotten bool) {
	if now.Sub(t.sweptAt) < sweepEvery {
		return false
	}
	t.sweptAt = now
	if t.missed.Ended > 0 {
		t.missed, t.missedAt = work.Counts{}, now
	}
	t.hasMissed = now.Sub(t.missedAt) < crowdedIdle
	idle := maxIdle
	if len(t.names) > maxNames/2 {
		idle = crowdedIdle
	}
	for name, n := range t.names {
		if n.isExpired(now, idle) {
			t.functions -= len(n.functions)
			delete(t.names, name)
			hasForgotten = true
		}
	}
	return hasForgotten
}

// isExpired notes whether n is in use, and reports whether it has not been for the time idle.
func (n *nameEnds) isExpired(now time.Time, idle time.Duration) bool {
	if n.isClosed {
		return now.Sub(n.usedAt) >= crowdedIdle
	}
	var ended int64
	for _, c := range n.functions {
		ended += c.Ended
	}
	if ended != n.ended || n.pools > 0 {
		n.ended, n.usedAt = ended, now
	}
	return now.Sub(n.usedAt) >= idle
}

// AddPool says that a pool has that name, until [Table.RemovePool]. Its counts always have room, and are never forgotten.
func (t *Table) AddPool(name string) {
	n := t.ends.enter(name)
	n.pools++
	n.isClosed = false
	clear(t.recent[:]) // The name may have found no room before.
}

// RemovePool undoes [Table.AddPool].
func (t *Table) RemovePool(name string) {
	n := t.ends.names[name]
	n.pools--
	n.isClosed = n.pools == 0
}

// Ends returns the ended jobs of each name. isPartial says that other names have had jobs, too, but found no room.
func (t *Table) Ends() (byName map[string]work.Pool, isPartial bool) {
	byName = make(map[string]work.Pool, len(t.ends.names))
	for name, n := range t.ends.names {
		if n.isClosed {
			continue
		}
		w := work.Pool{CountID: n.id}
		for function, c := range n.functions {
			w.Ends = append(w.Ends, work.Ends{Endpoint: function, Counts: *c})
		}
		byName[name] = w
	}
	return byName, t.ends.hasMissed || t.ends.missed.Ended > 0
}
