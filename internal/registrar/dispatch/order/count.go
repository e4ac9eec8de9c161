package order

import "github.com/tandem-actors/tandem/identity"

// A Count describes the runs of one name.
type Count struct {
	Waiting, Ready, OnHold, NotDue, Working int
	Oldest                                  identity.UUID // The lowest key of the waiting runs that are due.
}

// Counts returns the numbers of waiting and running runs for each actor name that has any. Ready counts those that
// could start now.
func (m *Machine) Counts() map[string]Count {
	counts := make(map[string]Count)
	// A lane has the waiting runs that differ only in their ids.
	for _, l := range m.lanes {
		c := counts[l.Actor]
		// While Waiting equals NotDue, no due run was seen yet, so Oldest is still unset.
		if l.IsNotDue {
			c.NotDue += l.len()
		} else if c.Waiting == c.NotDue || compare(l.waitingSince(), c.Oldest) < 0 {
			c.Oldest = l.waitingSince()
		}
		c.Waiting += l.len()
		c.Ready += l.startable()
		if l.IsOnHold {
			c.OnHold += l.len()
		}
		counts[l.Actor] = c
	}
	for _, w := range m.working {
		c := counts[w.kind.Actor]
		c.Working++
		counts[w.kind.Actor] = c
	}
	return counts
}
