package dispatch

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A groupPause keeps groups waiting while the processes of a lost run may still be dying (Q8).
type groupPause struct {
	resume func()
	until  time.Time
}

// resumeLater ends a pause of groups after lostPause.
func (s *queueState) resumeLater(resume func()) {
	s.maintenance.pauses = append(s.maintenance.pauses, groupPause{resume, s.round.now.Add(lostPause)})
}

// resumeGroups ends the pauses whose time is up.
func (s *queueState) resumeGroups() {
	m := &s.maintenance
	for len(m.pauses) > 0 && s.round.hasCome(m.pauses[0].until) {
		m.pauses[0].resume()
		m.pauses = m.pauses[1:]
	}
}

// noteAhead records in e, which is about to wait, which run of its group can work before it. That stays true under any
// leader for as long as e waits, because new runs go behind it. It modifies e.
func (s *queueState) noteAhead(e *store.Entry) {
	e.Waiting.Ahead = nil
	if e.Record.Run.Group == "" {
		return
	}
	if id, ok := s.order.Ahead(orderOf(e)); ok && !s.bulk.hidesRuns() {
		e.Waiting.Ahead = &id
	}
}

// pauseDoubtfulGroups begins a term by pausing each idle group, unless the store shows that it has not just lost a run.
// ahead has the field Ahead of the waiting runs. No clocks are compared, so an old loss causes a pause, too.
func (s *queueState) pauseDoubtfulGroups(ctx context.Context, ahead map[identity.UUID]identity.UUID) error {
	var none identity.UUID
	isGone := map[identity.UUID]bool{none: true}
	earlier := slices.DeleteFunc(slices.Collect(maps.Values(ahead)), func(id identity.UUID) bool { return id == none })
	for ids := range slices.Chunk(earlier, 4*roundRuns) {
		entries, err := s.round.store.Get(ctx, ids, false /* without bodies */)
		if err != nil {
			return err
		}
		for i, e := range entries {
			isGone[ids[i]] = hasEndedOnNode(e)
		}
	}
	s.resumeLater(s.order.PauseGroups(func(first identity.UUID, k *order.Kind) bool {
		id, isKnown := ahead[first]
		return isKnown && isGone[id] && !s.mayBePassed(first, k)
	}))
	return nil
}

// mayBePassed reports whether later runs of its group may have worked before the waiting run id. That can happen if it
// was on hold, or if an earlier term has taken it out of the order for a cancel, and has not finished that.
func (s *queueState) mayBePassed(id identity.UUID, k *order.Kind) bool {
	if k.IsOnHold || k.WasOnHold {
		return true
	}
	ofItsBatch, ofItsOwner := s.markers.find(markerKey{ofBatch, k.Batch}, k.By), s.markers.find(markerKey{kind: ofBatch}, k.By)
	return ofItsBatch != nil || ofItsOwner != nil || s.markers.ofTreeWith(&journal.Run{ID: id, By: k.By}) != nil
}

// hasEndedOnNode reports whether a node has seen the end of the run e, which may be nil. A run that has ended in the
// queue proves nothing, because the attempt or the run before may have been lost.
func hasEndedOnNode(e *store.Entry) bool {
	if e == nil || e.Record == nil || e.IsOpen() {
		return false
	}
	r := &e.Record.Run
	return r.IsOver() && r.State != journal.RunLost && r.Node != identity.NodeID{}
}
