package order

import (
	"cmp"

	"github.com/tandem-actors/tandem/identity"
)

// A Count describes some runs. Ready counts those that could start now.
type Count struct {
	Waiting, Ready, OnHold, NotDue, Working int

	Oldest      identity.UUID // Its time is since when the oldest due run has waited. It is valid if HasDue.
	OldestReady identity.UUID // The same for the ready runs. It is valid if there are any.
}

// HasDue reports whether a waiting run is due.
func (c *Count) HasDue() bool { return c.Waiting > c.NotDue }

// Add adds the runs of other to c.
func (c *Count) Add(other Count) {
	if other.HasDue() && (!c.HasDue() || compare(other.Oldest, c.Oldest) < 0) {
		c.Oldest = other.Oldest
	}
	if other.Ready > 0 && (c.Ready == 0 || compare(other.OldestReady, c.OldestReady) < 0) {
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

// Counts counts the runs of each actor name that has any. It visits the lanes, and none of the waiting runs.
func (m *Machine) Counts() map[string]Counts {
	all := make(map[string]Counts)
	add := func(k *Kind, c Count) {
		if all[k.Actor] == nil {
			all[k.Actor] = make(Counts)
		}
		all[k.Actor].Add(k.Endpoint, c)
	}
	for _, l := range m.lanes {
		add(&l.Kind, l.count())
	}
	for _, w := range m.working {
		add(&w.kind, Count{Working: 1})
	}
	return all
}

func (l *lane) count() Count {
	c := Count{Waiting: l.len(), Ready: l.startable(), Oldest: l.waitingSince()}
	if c.Ready > 0 {
		c.OldestReady = cmp.Or(l.Due, l.ready[0])
	}
	if l.IsNotDue {
		c.NotDue = c.Waiting
	}
	if l.IsOnHold {
		c.OnHold = c.Waiting
	}
	return c
}
