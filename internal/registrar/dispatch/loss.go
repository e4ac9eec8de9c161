package dispatch

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/detector"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	// Limit (failures): Time for which an `unknown` run counts for the limit of its batch: {}. Another run begins, and
	// the batch may exceed its limit if the node is still working.
	exemptAfter = 15 * time.Minute
	// maxCheckpointed is how many runs and nodes a checkpoint has. The next leader counts anew for the others.
	maxCheckpointed = 4096
	// Limit (failures): Runs of silent nodes that become `lost` in one second: {}. The others follow.
	maxLostAtOnce = 2048
	// saveOverdueEvery is how often a checkpoint is stored while a lease is overdue.
	saveOverdueEvery = 5 * time.Second
)

// A lossMonitor connects the failure detector with the store. It tells the detector about runs and renewals of leases,
// stores its checkpoints for the next leader, and describes the runs of silent nodes.
type lossMonitor struct {
	cfg      *Config
	round    *round
	order    *order.Machine
	detector *detector.Machine
	assigned *assignmentTable
	timeline *timeline

	checkpoints []*store.Note // There are several only after stores were merged.
	savedAt     time.Time
}

// A checkpoint is the data of its note.
type checkpoint struct {
	detector.Checkpoint
	// Overdue counts only in that Epoch of the timeline. After a hold, the store may lack a renewal. An empty
	// timeline shows no holds.
	Overdue map[identity.UUID]time.Duration `cbor:"16,keyasint,omitempty"`
	Epoch   int64                           `cbor:"17,keyasint,omitempty"`
}

func newLossMonitor(cfg *Config, rd *round, o *order.Machine, d *detector.Machine, assigned *assignmentTable, tl *timeline) *lossMonitor {
	return &lossMonitor{cfg: cfg, round: rd, order: o, detector: d, assigned: assigned, timeline: tl}
}

// watch gives the failure detector the limits of the unfinished run r: how long its node
// may go without renewing the run's lease (LostAfter), and its timeout (KilledAfter). If r is not known to have
// started, its node may still start it within BeginWithin, so the timeout counts from then.
func (lm *lossMonitor) watch(r *journal.Run) {
	// Attempt counts from 1, but may be 0 for a run that cannot be repeated. Retry counts from 0.
	run := detector.Run{ID: r.ID, Node: r.Node.UUID, Retry: max(r.Attempt-1, 0), LostAfter: r.LostAfter, KilledAfter: r.KilledAfter}
	if r.Begun.IsZero() {
		run.BeginsWithin = queue.BeginWithin
	}
	// The detector's clock may last have been advanced before r was stored. Counting from then would end the lease too
	// early.
	lm.detector.Advance(time.Now())
	lm.detector.Watch(run)
}

// renew extends the leases that nodes ask for in calls. A run whose lease expires is declared lost. If an attempt is over,
// the answer says so instead, and the node must stop the work. The same holds for a canceled run if the node asks before
// starting it (IsLate). The round has read the runs that are not assigned to their senders.
func (lm *lossMonitor) renew(calls []*call) {
	for c, x := range callsOf[*queue.Exchange](calls) {
		for _, id := range x.Renew {
			if isOverAt(x.Node, lm.round.runAt(id)) || x.IsLate && lm.assigned.hasCancel(id) {
				c.answer.Over = append(c.answer.Over, id)
			} else {
				lm.detector.Renew(x.Node.UUID, id)
			}
		}
	}
}

// isOverAt reports whether node must stop working on the run e, because the run is over or a retry took it from that
// node. An unknown run (e is nil) may go on.
func isOverAt(node identity.NodeID, e *store.Entry) bool {
	if e == nil {
		return false
	}
	if !e.IsOpen() {
		return true
	}
	// Attempts lists the earlier attempts, so only a retried run has it.
	isRetriedElsewhere := e.Record.Run.Attempts != nil && e.Record.Run.Node != node
	// An entry restored from a backup may be outdated, and node may well have the latest attempt.
	return isRetriedElsewhere && !e.Restored
}

// loseOverdue ends the attempts that the failure detector has given up, as many as fit into the round, the dispatcher's
// current transaction. It ends at most maxLostAtOnce, and leaves the others to later calls. Before that, runs of a node
// that has been silent for exemptAfter stop counting for the concurrency limits of their batches, so that these go on.
func (s *queueState) loseOverdue(ctx context.Context) error {
	if s.cfg.RefusedNodes != nil {
		s.detector.Excuse(s.cfg.RefusedNodes())
	}
	for id, a := range s.assigned.all() {
		silentFor, _ := s.detector.SilentFor(a.run.Node.UUID)
		s.order.Exempt(id, silentFor >= exemptAfter)
	}
	due := slices.Collect(maps.Keys(maps.Collect(s.detector.Due())))
	lost := make(map[identity.NodeID]int)
	for ids := range slices.Chunk(due[:min(len(due), maxLostAtOnce)], roundRuns) {
		if s.round.isFull() {
			break
		}
		// read modifies its argument, so it gets a copy.
		if err := s.round.read(ctx, slices.Clone(ids)); err != nil {
			return err
		}
		for _, id := range ids {
			e := s.round.runAt(id)
			if e == nil || s.round.isFull() {
				continue
			}
			// loseIfDue checks again with the stored run, which may have begun or ended since the detector last saw it.
			if s.loseIfDue(e) {
				lost[e.Record.Run.Node]++
			}
		}
	}
	for node, runs := range lost {
		// Log: The node has been silent beyond the lease or timeout of these runs, or for 7 days. If it comes back with
		// their ends, those replace the state `lost`.
		s.cfg.Logger.Warn("runs of a silent node are lost", slog.String("node", node.String()), slog.Int("runs", runs))
	}
	return nil
}

// loseIfDue ends the attempt e as lost, and reports whether it has. It asks the failure detector again first, because
// the entry may have changed since the detector last saw it.
func (s *queueState) loseIfDue(e *store.Entry) bool {
	// Only an unfinished run on a node can be lost.
	if !e.IsOpen() || e.IsWaiting() {
		return false
	}
	r := &e.Record.Run
	s.losses.watch(r)
	left, cause := s.detector.Left(r.ID)
	if left > 0 {
		return false
	}
	lost := e.LoseByTime(s.round.now, lossReason(r, cause))
	// An expired lease or timeout kills the work. After mere silence it may still be running, so a retry could overlap
	// it.
	lost.Record.NoRetry = cause == detector.Silence
	s.loseAttempt(lost)
	return true
}

// nameCancel makes end name the first cancel of its run, if it is lost, or a retry could have followed it. Clients may have
// seen any other end already.
func (s *queueState) nameCancel(end *journal.RunRecord) {
	r := &end.Run
	isUndecided := r.MayRetry() && r.State != journal.RunOK
	if r.State != journal.RunLost && !isUndecided { // This saves the lookups at the end of nearly every attempt.
		return
	}
	if a := s.assigned.of(r.ID); a != nil {
		queue.CrossCancelIn(end, a.cancel, s.markers.cancelOf(r))
	}
}

// noteCrossed adds the stored end of a run to a if that names another canceller than by, whom its node has reported.
func (s *queueState) noteCrossed(a *queue.Answer, run identity.UUID, by identity.ActorID) {
	if e := s.round.runAt(run); e != nil && !e.IsOpen() && e.Record.Run.Canceller != by {
		a.Crossed = append(a.Crossed, *publicRun(e))
	}
}

// lossReason returns what follows the name of the node in the reason of the lost run r.
func lossReason(r *journal.Run, cause detector.Cause) string {
	switch cause {
	case detector.Lease:
		return fmt.Sprintf("has not renewed the run's lease for %v (lost-after)", r.LostAfter)
	case detector.Timeout:
		return "does not answer, and the run's timeout has passed"
	default:
		// The cause is detector.Silence, whose limit is detector.MaxSilence.
		return "has been silent for 7 days"
	}
}

// adopt remembers the note of a stored checkpoint.
func (lm *lossMonitor) adopt(n *store.Note) { lm.checkpoints = append(lm.checkpoints, n) }

// loadCheckpoint tells the failure detector how long runs had worked, and nodes had been silent, under earlier leaders.
// Without a readable checkpoint, these times start at zero, so runs on dead nodes only take longer to be declared lost.
func (lm *lossMonitor) loadCheckpoint() {
	// A store that was merged from several can have a checkpoint from each. Use the newest.
	slices.SortFunc(lm.checkpoints, func(a, b *store.Note) int { return b.Changed.Compare(a.Changed) })
	var p checkpoint
	if len(lm.checkpoints) == 0 || queue.Unmarshal(lm.checkpoints[0].Data, &p) != nil {
		return
	}
	lm.detector.Resume(p.Checkpoint)
	if lm.storesLeases() && p.Epoch == lm.timeline.latest().Epoch {
		lm.detector.ResumeOverdue(p.Overdue)
	}
}

// storesLeases reports whether the checkpoint has the overdue leases. Without a timeline, no epoch says if they hold.
func (lm *lossMonitor) storesLeases() bool { return !lm.timeline.isEmpty() }

// saveOverdue keeps the stored leases true, and recent. It must be the last step of a round that concerns the detector.
func (lm *lossMonitor) saveOverdue(isMaintenanceDue bool) {
	isOld := lm.storesLeases() && isMaintenanceDue && lm.round.now.Sub(lm.savedAt) >= saveOverdueEvery
	if lm.detector.IsStale() || isOld && lm.detector.HasOverdue() {
		lm.saveCheckpoint()
	}
}

// saveCheckpoint stores how long runs have been running, and nodes have been silent. Otherwise each change of leader
// would restart these times, and a long timeout might never pass. It overwrites one earlier checkpoint and deletes the
// others. If there is nothing to record, it deletes them all.
func (lm *lossMonitor) saveCheckpoint() {
	obsolete := lm.checkpoints
	lm.checkpoints, lm.savedAt = nil, lm.round.now
	// The checkpoint omits times below expireEvery, the interval at which it is saved. It names at most maxCheckpointed
	// runs and as many nodes; the next leader counts from zero for the others.
	p := checkpoint{Checkpoint: lm.detector.Checkpoint(expireEvery, maxCheckpointed)}
	if lm.storesLeases() {
		p.Overdue, p.Epoch = lm.detector.StoreOverdue(maxCheckpointed), lm.timeline.latest().Epoch
	}
	if len(p.Worked)+len(p.Silent)+len(p.Overdue) > 0 {
		var old *store.Note
		if len(obsolete) > 0 {
			old, obsolete = obsolete[0], obsolete[1:]
		}
		// adopt puts the stored checkpoint into lm.checkpoints, so that the next save overwrites it.
		lm.adopt(lm.round.writeNote(old, store.NoteCheckpoint, queue.Marshal(p)))
	}
	for _, n := range obsolete {
		lm.round.deleteNote(n)
	}
}
