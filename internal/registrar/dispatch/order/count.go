package order

import (
	"cmp"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A Count describes some runs. Ready counts those that could start now.
type Count struct {
	Waiting, Ready, OnHold, NotDue, Working int

	Oldest      identity.UUID // Its time is since when the oldest due run has waited. It is valid if HasDue.
	OldestReady time.Time     // Since when a ready run has needed only a worker. Zero if none is ready.
}

// HasDue reports whether a waiting run is due.
func (c *Count) HasDue() bool { return c.Waiting > c.NotDue }

// Add adds the runs of other to c.
func (c *Count) Add(other Count) {
	if other.HasDue() && (!c.HasDue() || compare(other.Oldest, c.Oldest) < 0) {
		c.Oldest = other.Oldest
	}
	if other.Ready > 0 && (c.Ready == 0 || other.OldestReady.Before(c.OldestReady)) {
		c.OldestReady = other.OldestReady
	}
	c.Waiting += other.Waiting
	c.Ready += other.Ready
	c.OnHold += other.OnHold
	c.NotDue += other.NotDue
	c.Working += other.Working
}

// Counts has the counts of the runs of one actor name, by endpoint.
type Counts map[string]Count

// Add adds c to the count of an endpoint.
func (cs Counts) Add(endpoint string, c Count) {
	sum := cs[endpoint]
	sum.Add(c)
	cs[endpoint] = sum
}

// Total adds up all endpoints.
func (cs Counts) Total() (sum Count) {
	for _, c := range cs {
		sum.Add(c)
	}
	return sum
}

// Counts counts the runs of each actor name that has any. It visits the lanes, and at most one waiting run of each group.
func (m *Machine) Counts() map[string]Counts {
	all := make(map[string]Counts)
	add := func(k *Kind, c Count) {
		if all[k.Actor] == nil {
			all[k.Actor] = make(Counts)
		}
		all[k.Actor].Add(k.Endpoint, c)
	}
	for _, l := range m.lanes {
		add(&l.Kind, m.count(l))
	}
	for _, w := range m.working {
		add(&w.kind, Count{Working: 1})
	}
	return all
}

func (m *Machine) count(l *lane) Count {
	c := Count{Waiting: l.len(), Ready: l.startable(), Oldest: l.waitingSince()}
	if c.Ready > 0 {
		c.OldestReady = m.readySince(l)
	}
	if l.IsNotDue {
		c.NotDue = c.Waiting
	}
	if l.IsOnHold {
		c.OnHold = c.Waiting
	}
	return c
}

// readySince returns the earliest time since which a run of l has needed only a worker. l must have such a run.
func (m *Machine) readySince(l *lane) (earliest time.Time) {
	free := l.released
	if l.batch != nil {
		free = later(free, l.batch.opened)
	}
	for i, key := range l.ready {
		// This never falls from one key to the next. So only a run that has waited for its group lets the search go on.
		since := later(free, identity.Born(cmp.Or(l.Due, key)))
		if i > 0 && !since.Before(earliest) {
			break
		}
		if g := m.grouped[m.idOf(key)]; g != nil {
			since = later(since, g.turn)
		}
		if i == 0 || since.Before(earliest) {
			earliest = since
		}
	}
	return earliest
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
