package discovery

import (
	"maps"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	// maxMembers is the size of the ring from which registrars admit no more nodes. Every member passes each join,
	// leave and suspicion on to 8 or more others. In a large ring, that load delays probes, which causes more
	// suspicions.
	maxMembers = 32
	// joinTime is how long the ring keeps room for an admitted node that has not joined yet.
	joinTime = 10 * time.Second
)

// admissions decides for one registrar which nodes join the ring. It is not safe for concurrent use.
type admissions struct {
	Ring *Ring
	// IsLarge says that the cluster is large. Its ring then admits nobody: under load, live members seem dead, and
	// others would take their places.
	IsLarge bool
	joining map[identity.UUID]time.Time // when each node was admitted that is no member yet
}

// Admit reports whether the node should join the ring, and if so, reserves room for it.
func (a *admissions) Admit(now time.Time, node identity.UUID) bool {
	maps.DeleteFunc(a.joining, func(id identity.UUID, since time.Time) bool { return id == node || now.Sub(since) >= joinTime })
	members, registrars := a.Ring.group.members(), 0
	for _, p := range members {
		m, _ := p.member()
		delete(a.joining, m.ID)
		if m.Role == RoleRegistrar {
			registrars++
		}
	}
	// When many nodes start at once, each registrar admits its share of them.
	if a.IsLarge || len(members)+max(registrars, 1)*len(a.joining) >= maxMembers {
		return false
	}
	if a.joining == nil {
		a.joining = make(map[identity.UUID]time.Time)
	}
	a.joining[node] = now
	return true
}
