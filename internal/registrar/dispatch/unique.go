package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/actorname"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const uniqueCost = 320 // Roughly the bytes of memory that a unique run adds.

type uniqueKey struct{ owner, text string }

// uniques has the open runs that are unique. A text has one (Q17), and may have others that follow in turn (Q31).
type uniques struct {
	runs map[uniqueKey][]identity.UUID
	keys map[identity.UUID]uniqueKey
	// followers has the waiting runs that follow another, by the id of that run.
	followers map[identity.UUID]*follower
}

// A follower waits for the end of the run with the same unique text.
type follower struct {
	run, batch identity.UUID
	freeAt     time.Time // When the work of the other run is gone. Zero while that run is open.
}

func newUniques() uniques {
	return uniques{make(map[uniqueKey][]identity.UUID), make(map[identity.UUID]uniqueKey), make(map[identity.UUID]*follower)}
}

func uniqueKeyOf(r *journal.Run) uniqueKey { return uniqueKey{spread.OwnerOf(r.By), r.Unique} }

// memory returns roughly how many bytes u takes.
func (u *uniques) memory() int { return uniqueCost * len(u.keys) }

func (u *uniques) has(run identity.UUID) bool { return u.keys[run].text != "" }

// add makes r a holder of its unique text, if it has one. It may be repeated.
func (u *uniques) add(r *journal.Run) {
	if key := uniqueKeyOf(r); key.text != "" && !u.has(r.ID) {
		u.runs[key], u.keys[r.ID] = append(u.runs[key], r.ID), key
	}
}

// noteGone records that run has ended with all of its work, so that its follower need not pause.
func (u *uniques) noteGone(run identity.UUID, now time.Time) {
	if f := u.followers[run]; f != nil {
		f.freeAt = now
	}
}

// freeUnique removes the ended run from the holders of its text, and wakes its follower.
func (s *queueState) freeUnique(run identity.UUID) {
	u := &s.uniques
	key, isUnique := u.keys[run]
	if !isUnique {
		return
	}
	delete(u.keys, run)
	if u.runs[key] = slices.DeleteFunc(u.runs[key], func(id identity.UUID) bool { return id == run }); len(u.runs[key]) == 0 {
		delete(u.runs, key)
	}
	if f := u.followers[run]; f != nil {
		s.alarms.postpone(f.run)
	}
}

// holderOf returns the open run that holds the unique text of the start a, or nil. Of two, that is the one that begins
// last. holderOf lets a follow the holder instead if that is canceled or overdue, if its node is silent, or if a node
// has it and a is unique only while it waits.
//
// The round must have read the holders. Those that it lacks lose the text.
func (s *queueState) holderOf(a *queue.Add) (last *store.Entry) {
	a.Waiting.Follows = identity.UUID{}
	for _, id := range slices.Clone(s.uniques.runs[uniqueKeyOf(&a.Record.Run)]) {
		switch e := s.round.runAt(id); {
		case e == nil || !e.IsOpen():
			s.freeUnique(id)
		case last == nil || !last.IsWaiting() || s.isLastFollower(e):
			last = e
		}
	}
	if last == nil {
		return nil
	}
	_, isSilent := s.detector.SilentFor(last.Record.Run.Node.UUID)
	mayMissWork := a.Waiting.Extras().UniqueWhileWaiting || isSilent || queue.IsOverdue(&last.Record.Run)
	isTooLate := mayMissWork && !last.IsWaiting()
	if !isTooLate && !s.isCanceledHolder(last.ID()) {
		return last
	}
	a.Waiting.Follows = last.ID()
	return nil
}

// isSameFunction reports whether one of the runs can stand for the other. The entities of two keys are two actors.
func isSameFunction(a, b *journal.Run) bool {
	return a.Actor.Name == b.Actor.Name && spread.Function(a.Endpoint) == spread.Function(b.Endpoint)
}

// refuseHeldText refuses the start a, because holder has its unique text and would not do its work (Q17).
func refuseHeldText(a *queue.Add, holder *journal.Run) queue.Answer {
	// A job may lack the right to see the other runs of its owner.
	if a.Record.Run.Parent != (identity.UUID{}) || a.Waiting.Extras().Reach != "" {
		return refusal(queue.UniqueHeld, "an open run of another function has the same unique text")
	}
	function := actorname.Shown(holder.Actor.Name) + "/" + spread.Function(holder.Endpoint)
	return refusal(queue.UniqueHeld, "the open run %v of another function, %s, has the same unique text", holder.ID, function)
}

// isLastFollower reports whether e follows another run, and no run follows e.
func (s *queueState) isLastFollower(e *store.Entry) bool {
	return isFollower(e) && s.uniques.followers[e.ID()] == nil
}

// isCanceledHolder reports whether run still has a unique text, but will not do its work: its cancel is stored, or a
// bulk change is about to end it. The round must have read the run.
func (s *queueState) isCanceledHolder(run identity.UUID) bool {
	switch e := s.round.runAt(run); {
	case e == nil || !s.uniques.has(run):
		return false
	case e.IsWaiting():
		return !s.stillWaits(e)
	default:
		return s.assigned.hasCancel(run) || s.markers.cancelOf(&e.Record.Run) != nil
	}
}

func isFollower(e *store.Entry) bool { return e.Waiting != nil && e.Waiting.Follows != identity.UUID{} }

// addFollower registers the waiting run e if it follows another. The next round looks at it, because that run may have
// ended between two leader terms.
func (s *queueState) addFollower(e *store.Entry) {
	if isFollower(e) {
		s.uniques.followers[e.Waiting.Follows] = &follower{run: e.ID(), batch: e.Record.Run.Batch}
		s.alarms.postpone(e.ID())
	}
}

// wakeFollower lets the waiting run e go on if the run that it follows is over, and reports whether it has done so.
// Unless the work of that run is known to be gone, e first pauses as a group does after a loss.
func (s *queueState) wakeFollower(e *store.Entry) bool {
	if !isFollower(e) || s.uniques.has(e.Waiting.Follows) {
		return false
	}
	if f := s.uniques.followers[e.Waiting.Follows]; f != nil && !s.round.hasCome(f.freeAt) {
		if f.freeAt.IsZero() {
			f.freeAt = s.round.now.Add(lostPause)
		}
		s.alarms.pending.Add(e.ID(), f.freeAt)
		return false
	}
	s.advance(e, func(w *queue.Waiting) { w.Follows = identity.UUID{} })
	return true
}

// putBehindHolder puts the picked run e back if a node has another run with its unique text, and reports whether it has
// done so. That happens if e has followed a run that was canceled while it followed that one, or if its stored
// entry lacks the field Follows.
func (s *queueState) putBehindHolder(e *store.Entry) bool {
	for _, id := range s.uniques.runs[uniqueKeyOf(&e.Record.Run)] {
		if id != e.ID() && s.assigned.has(id) && s.uniques.followers[id] == nil {
			s.order.End(e.ID())
			s.advance(e, func(w *queue.Waiting) { w.Follows = id })
			return true
		}
	}
	return false
}
