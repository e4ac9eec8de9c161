package dispatch

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Each hold begins with a note of the kind NoteHold. A term carries out these notes before it serves any request, and
// deletes them last. So if it fails midway, the next term finishes the hold.

var errRolledBack = errors.New("the store has gone back in time, so the queue is read again")

// A holdData is the data of such a note.
type holdData struct {
	queue.Hold
	SeenEpoch int64 `cbor:"16,keyasint,omitempty"` // That of the position which has shown a rollback.
}

// checkPositions compares what the nodes in calls have seen with the store. If that has lost a commit, checkPositions
// stores a note for a hold, and returns an error to end the term. A deposed leader lacks commits, too, but cannot store
// the note.
func (s *queueState) checkPositions(ctx context.Context, calls []*call) error {
	for _, x := range callsOf[*queue.Exchange](calls) {
		if x.Seen == nil {
			continue
		}
		seen := append([]queue.Position{*x.Seen}, x.SeenElsewhere...)
		lost := slices.IndexFunc(seen, func(p queue.Position) bool { return s.timeline.hasLost(&p) })
		if lost < 0 {
			continue
		}
		hold := queue.Hold{Cause: queue.HoldRollback, Since: s.round.now, Node: x.Node.Name}
		s.round.writeNote(nil, store.NoteHold, queue.Marshal(holdData{hold, seen[lost].Segment.Epoch}))
		if err := s.round.flush(ctx); err != nil {
			return err
		}
		return errRolledBack
	}
	return nil
}

// beginHolds carries out the notes of holds that the term has loaded, and records the latest hold in the timeline.
func (s *queueState) beginHolds(ctx context.Context) error {
	if len(s.holdNotes) == 0 {
		return nil
	}
	s.round.begin(s.round.now)
	epoch, latest := s.timeline.latest().Epoch, s.timeline.latest().Hold
	var fork identity.UUID
	for _, n := range s.holdNotes {
		var d holdData
		if queue.Unmarshal(n.Data, &d) != nil {
			d.Hold = queue.Hold{Cause: queue.HoldUnknown, Since: s.round.now}
		}
		// After a lost majority, the store has marked only the runs that have not begun, but it may also have missed
		// the cancel or the retry of a running one. For each other cause, the store has marked the runs itself.
		if d.Cause == queue.HoldRollback || d.Cause == queue.HoldLostMajority {
			if err := s.holdOpenRuns(ctx); err != nil {
				return err
			}
		}
		// What nodes have seen until now must cause no second hold. The time also exceeds epochs that were lost.
		if d.Cause != queue.HoldImport {
			epoch = max(epoch+1, d.SeenEpoch+1, s.round.now.UnixMilli())
		}
		// The original may still run, and must not take the commits of its copy for ones that it has lost.
		if d.Cause == queue.HoldRestore || d.Cause == queue.HoldDatabase {
			fork = s.cfg.Fork
		}
		if !d.Since.Before(latest.Since) {
			latest = d.Hold
		}
	}
	if latest.Since.After(s.round.now) { // It is from another clock.
		latest.Since = s.round.now
	}
	for _, n := range s.holdNotes {
		s.round.deleteNote(n)
	}
	s.timeline.begin(fork, epoch, latest)
	if err := s.round.flush(ctx); err != nil {
		return err
	}
	// Log: The waiting `runs`, and ticks that schedules have missed, may have run already; `reason` says why. Cancel
	// those that have, and [release the others](history.md#runs-on-hold).
	s.cfg.Logger.Warn("waiting runs and missed ticks are on hold", slog.String("cause", string(latest.Cause)),
		slog.String("reason", latest.Reason()), slog.Int("runs", s.status(true).Total().Held))
	return nil
}

// holdOpenRuns puts on hold all runs that have not begun, and the retries of the others, in as many commits as needed.
func (s *queueState) holdOpenRuns(ctx context.Context) error {
	open := append(s.order.List(func(k *order.Kind) bool { return !k.IsOnHold }), s.assigned.ids()...)
	for ids := range slices.Chunk(open, roundAssigned) {
		if err := s.round.read(ctx, slices.Clone(ids)); err != nil {
			return err
		}
		for _, id := range ids {
			s.holdRun(id)
			s.retries.hold(id)
		}
		if err := s.round.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

// holdRun puts a run on hold that the round has read or written, unless it has begun.
func (s *queueState) holdRun(id identity.UUID) {
	e := s.round.runAt(id)
	if e == nil || !e.IsUnbegun() || e.Restored {
		return
	}
	held := e.Held()
	s.round.write(held)
	if s.stillWaits(e) {
		s.dequeue(e)
		s.enqueue(held)
	}
}

// hasWork reports whether the queue has anything that a rollback could repeat.
func (s *queueState) hasWork() bool {
	return s.order.Size() > 0 || s.retries.reservedBytes() > 0 || len(s.schedules.all) > 0
}
