package httpapi

import (
	"sync"
	"time"
	"weak"

	"github.com/tandem-actors/tandem/discovery"
)

// maxSnapshotAge is how long a snapshot is reused if there has been no event since. Only the times at which nodes
// were last heard are then out of date.
const maxSnapshotAge = time.Second

// A snapshot is a registrar's state at one moment. It is shared and must not be modified.
type snapshot struct {
	taken  chan struct{} // Closed when the fields below are set.
	at     time.Time     // When the registrar was asked.
	events uint64        // How many events the registrar had had by then.
	nodes  []discovery.NodeRecord
	actors []discovery.Record // Sorted by name, node and uuid.
}

// A snapshotter takes snapshots of a registrar, one at a time. Requests that come at the same
// time share one. So a burst of changes, which resets all streams, costs the registrar two
// lists and not two for each stream.
type snapshotter struct {
	registrar Registrar
	busy      chan struct{} // Holds one value while a snapshot is taken.

	mu   sync.Mutex             // Guards the fields below.
	next *snapshot              // The one that callers wait for, until it starts; or nil.
	last weak.Pointer[snapshot] // The newest one, until the garbage collector takes it.
}

func newSnapshotter(of Registrar) *snapshotter {
	return &snapshotter{registrar: of, busy: make(chan struct{}, 1)}
}

// get returns a snapshot that reflects the given number of registrar events. It reuses the last snapshot if that
// has the same count and is recent enough.
func (s *snapshotter) get(events uint64) *snapshot {
	s.mu.Lock()
	// The pointer is weak, so last is also nil after the garbage collector freed the snapshot.
	last := s.last.Value()
	s.mu.Unlock()
	if last != nil && last.events == events && time.Since(last.at) < maxSnapshotAge {
		return last
	}
	return s.take()
}

// take returns a snapshot that was started after the call. Only one snapshot is taken at a time. Callers that arrive
// meanwhile share the next one, which the first of them takes.
func (s *snapshotter) take() *snapshot {
	s.mu.Lock()
	shot := s.next
	if shot != nil {
		s.mu.Unlock()
		<-shot.taken
		return shot
	}
	shot = &snapshot{taken: make(chan struct{})}
	s.next = shot
	s.mu.Unlock()
	defer close(shot.taken)
	// Wait until the previous snapshot is finished.
	s.busy <- struct{}{}
	defer func() { <-s.busy }()
	s.mu.Lock()
	s.next = nil // Later callers may know of events that this snapshot lacks.
	s.mu.Unlock()
	// Read the count first, so that the lists reflect at least these events.
	shot.at, shot.events = time.Now(), s.registrar.Status().Events
	shot.nodes, shot.actors = s.registrar.Nodes(), s.registrar.List(discovery.Query{All: true})
	s.mu.Lock()
	// A weak pointer allows reuse without keeping a large snapshot in memory.
	s.last = weak.Make(shot)
	s.mu.Unlock()
	return shot
}
