package process

import (
	"maps"
	"math"
	"sync"
	"time"
)

const (
	standInID         = math.MaxUint64 // No job has it, so no answer in the worker's pipe removes that deadline.
	never     Instant = math.MaxInt64
)

// sharedDeadlines are those of a worker that has several jobs at once. For a moment, one far deadline stands in for those
// of all new jobs, so that short ones never wake the shim. It does so only while no job may go on for notably longer.
type sharedDeadlines struct {
	sending sync.Mutex // Guards standIn and timer, and is held while the shim answers. It is locked before mu.
	standIn Instant    // Zero if there is none.
	timer   *time.Timer

	mu     sync.Mutex         // Guards what follows.
	open   map[uint64]Instant // By job.
	unsent map[uint64]Instant // Those of open for which the shim has only standIn.
}

// AddSharedDeadline is [Tree.AddLoneDeadline] for a worker that has several jobs at once. Unless it fails,
// [Tree.RemoveDeadline] must follow, also for a job without a deadline.
func (t *Tree) AddSharedDeadline(id uint64, at Instant) error {
	if at == 0 {
		at = never
	}
	if t.share(id, at) || at == never {
		return nil
	}
	err := t.AddDeadline(id, at)
	if err != nil {
		t.shared.remove(id)
	}
	return err
}

// share records the deadline of a new job, and reports whether the shim has one that stands in for it.
func (t *Tree) share(id uint64, at Instant) bool {
	s := &t.shared
	s.sending.Lock()
	defer s.sending.Unlock()
	if at.Sub(s.standIn) > standsFor {
		t.endStandIn()
	}
	mayShare := at != never && isFar(at)
	if mayShare && s.standIn == 0 && s.allEndNear(at) {
		t.beginStandIn(at)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open, s.unsent = make(map[uint64]Instant), make(map[uint64]Instant)
	}
	s.open[id] = at
	if !mayShare || s.standIn == 0 || at < s.standIn {
		return false
	}
	s.unsent[id] = at
	return true
}

// allEndNear reports whether a kill at that moment would be at most standsFor too early for any job.
func (s *sharedDeadlines) allEndNear(at Instant) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, other := range s.open {
		if other.Sub(at) > standsFor {
			return false
		}
	}
	return true
}

// beginStandIn gives the shim a deadline that stands in for a moment, unless the tree has ended. sending is held.
func (t *Tree) beginStandIn(at Instant) {
	if t.AddDeadline(standInID, at) != nil {
		return
	}
	s := &t.shared
	s.standIn = at
	s.timer = time.AfterFunc(standsFor, func() {
		s.sending.Lock()
		defer s.sending.Unlock()
		t.endStandIn()
	})
}

// endStandIn replaces a deadline that stands in by those of the jobs that still run. sending is held.
func (t *Tree) endStandIn() {
	s := &t.shared
	if s.standIn == 0 {
		return
	}
	s.standIn = 0
	s.timer.Stop()
	s.mu.Lock()
	unsent := maps.Clone(s.unsent)
	s.mu.Unlock()
	for id, at := range unsent {
		if t.AddDeadline(id, at) != nil { // The tree has ended, or the deadline that stands in must end it now.
			return
		}
		s.mu.Lock()
		_, isOpen := s.open[id]
		delete(s.unsent, id)
		s.mu.Unlock()
		if !isOpen {
			t.RemoveDeadline(id)
		}
	}
	t.RemoveDeadline(standInID)
}

// extendShared prepares the extension of a deadline, which no earlier one may then stand in for.
func (t *Tree) extendShared(id uint64, at Instant) {
	s := &t.shared
	s.sending.Lock()
	defer s.sending.Unlock()
	t.endStandIn()
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, ok := s.open[id]; ok {
		s.open[id] = max(old, min(at, never-1)) // The shim has it.
	}
}

// remove forgets a job, and reports whether the shim has never heard of it. It does not wait for the shim.
func (s *sharedDeadlines) remove(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	isUnsent := s.unsent[id] != 0 || s.open[id] == never
	delete(s.open, id)
	delete(s.unsent, id)
	return isUnsent
}
