package order

import "github.com/tandem-actors/tandem/identity"

// Obstacles says how its batch and its group keep a waiting run from beginning. The zero value means that they do not.
type Obstacles struct {
	IsPaused bool
	Limit    int           // That of its batch, if it is reached.
	Group    string        // The name of its group, unless it is the run's turn.
	Ahead    identity.UUID // The run whose turn it is. Zero while the group pauses.
}

// Obstacles returns how its batch and its group keep the waiting run id from starting. The runs of a group go one at a
// time, so the run ahead is the running one, or else the first in line. The cost does not depend on how many runs wait.
func (m *Machine) Obstacles(id identity.UUID, batch BatchKey) (o Obstacles) {
	if b := m.batches[batch]; b != nil {
		if o.IsPaused = b.setting.Paused; !o.IsPaused && b.room() == 0 {
			o.Limit = b.limit()
		}
	}
	g := m.grouped[id]
	if g == nil {
		return o
	}
	switch {
	case len(g.working) > 0:
		o.Group, o.Ahead = g.key.name, g.working[0]
	case g.members[0].id != id:
		o.Group, o.Ahead = g.key.name, g.members[0].id
	// The run is first, but the older runs that it replaces are still being canceled, or the group is paused because
	// the processes of a lost run may still be alive.
	case g.blockers > 0:
		o.Group = g.key.name
	}
	return o
}
