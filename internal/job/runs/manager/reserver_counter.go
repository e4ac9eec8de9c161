package manager

import (
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// The reserver of a lane on this node waits for no slot. It tells a counter how many runs it could use, and the counter gets
// each place as its handler returns. So the exchange that carries an end also asks for the next run.

// openCounter returns a counter for a lane of actor, or nil unless that is on this node. It signals granted for each place.
// m.mu is not held.
func (m *Manager) openCounter(actor *cluster.Portal, lane string, granted chan struct{}) goworker.Counter {
	if actor.ID().Node != m.node.ID().Node {
		return nil
	}
	return m.node.Internal(door.Key{}).OpenCounter(m.taking, goworker.Ask{Actor: actor.ID().UUID, Endpoint: lane}, granted)
}

// count sets for how many more runs r wants places, and reserves those that it has. The manager's lock is held.
func (r *reserver) count(isWanted bool) {
	if !isWanted {
		r.counter.Want(0)
		return
	}
	room := r.consumer.host.roomFor(r.key.Owner) + len(r.prefetched.runs)
	r.counter.Want(min(r.demand(), room) - r.reservations)
	r.reserveCounted()
}

// reserveCounted reserves the places that the counter of r has, if it has one. The manager's lock is held.
func (r *reserver) reserveCounted() {
	if r.counter == nil || r.isCordoned() {
		return
	}
	for !r.pause && r.reservations < r.demand() {
		s, err := r.counter.Take()
		if err != nil {
			r.pause = true
			chans.Signal(r.changed)
		}
		if s == nil {
			return
		}
		r.reservations++
		r.consumer.addReservation(&reservation{reserver: r, worker: s, since: time.Now()})
	}
}

// closeCounter frees the places of r that are not reserved. The manager's lock is held.
func (r *reserver) closeCounter() {
	if r.counter != nil {
		r.counter.Close()
		r.counter = nil
	}
}
