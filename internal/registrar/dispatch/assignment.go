package dispatch

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// An assignment is a run that a node has.
type assignment struct {
	run          journal.Run // Only what selects it, and its node.
	since        time.Time
	version      int             // Of the run when it was assigned.
	parts        []identity.UUID // Of its request, until it has begun.
	cancel       *queue.Cancel   // The node gets it until the run is over.
	sendCancelAt time.Time       // Until then, the canceller may reach the node itself, and count the run.
	lateCancel   *queue.Cancel   // It has come during the last attempt, and counts only if the run is to wait again.
	freeGroupAt  time.Time       // When the group of a lost run goes on.
}

// isUnbegun reports whether the run came from the queue, and its node is not known to have begun it.
func (a *assignment) isUnbegun() bool { return a.run.Stored && a.run.State == journal.RunQueued }

// isLost reports whether the run is over, and a only remains to hold up its group until the processes are surely gone.
func (a *assignment) isLost() bool { return !a.freeGroupAt.IsZero() }

// An assignmentTable has the open runs that nodes have, and passes cancels on to these nodes. It also has runs that
// started without the queue, as far as the dispatcher has heard of them. The order does not know those.
type assignmentTable struct {
	round *round

	byRun map[identity.UUID]*assignment
}

func newAssignmentTable(rd *round) *assignmentTable {
	return &assignmentTable{round: rd, byRun: make(map[identity.UUID]*assignment)}
}

// cancelNow sends c to the node of a after the next commit. The cancel is repeated periodically until the run is over.
// An earlier cancel stays in force, unless c kills. cancelNow reports whether c is the first cancel of the run.
func (at *assignmentTable) cancelNow(a *assignment, c *queue.Cancel) (isFirst bool) {
	isFirst = a.cancel == nil
	if isFirst || c.Kill {
		a.cancel = cancelFor(a.run.ID, c)
	}
	// Lift any delay that an earlier cancel set.
	a.sendCancelAt = time.Time{}
	at.sendCancel(a)
	return isFirst
}

// of returns the assignment of a run, or nil if no node has it.
func (at *assignmentTable) of(run identity.UUID) *assignment { return at.byRun[run] }

func (at *assignmentTable) has(run identity.UUID) bool { return at.byRun[run] != nil }

func (at *assignmentTable) all() iter.Seq2[identity.UUID, *assignment] { return maps.All(at.byRun) }

func (at *assignmentTable) ids() []identity.UUID { return slices.Collect(maps.Keys(at.byRun)) }

func (at *assignmentTable) remove(run identity.UUID) { delete(at.byRun, run) }

// isSuccess reports whether end is the success of the attempt that node has now. No retry can follow that.
func (at *assignmentTable) isSuccess(node identity.NodeID, end *journal.Run) bool {
	a := at.of(end.ID)
	isCurrent := a != nil && a.run.Node == node && end.Moves == a.version+queue.ReportVersionStep
	return isCurrent && end.State == journal.RunOK
}

// addJoined records a run that is about to start without the queue, so that the store does not have it yet.
func (at *assignmentTable) addJoined(r *journal.Run) {
	at.byRun[r.ID] = &assignment{run: *r, since: at.round.now}
}

// unbegunOn returns the runs that were assigned to node and are not known to have started, so that the node can return
// those it never received. Lost runs are left out, because they remain in the table only to keep the next run of their
// group from starting until their processes are surely gone.
func (at *assignmentTable) unbegunOn(node identity.NodeID) (runs []queue.Return) {
	for id, a := range at.byRun {
		if a.run.Node == node && a.isUnbegun() && !a.isLost() {
			runs = append(runs, queue.Return{Run: id, Version: a.version})
		}
	}
	return runs
}

// cancelLater records the first cancel of an assigned run, to be sent only after AnswerTimeout. The canceling client
// also contacts the node directly, and reports how many runs it stopped there. It would miss this run if the
// dispatcher's cancel arrived first.
func (at *assignmentTable) cancelLater(run identity.UUID, c *queue.Cancel) {
	if a := at.byRun[run]; a != nil && a.cancel == nil {
		a.cancel, a.sendCancelAt = c, at.round.now.Add(queue.AnswerTimeout)
	}
}

// add records that the run e is on a node, and keeps only the fields that the dispatcher needs. A run that did not
// start yet (e.Waiting is set) may still be returned by the node, which names the version of its assignment. A cancel
// stored since then raised the version, so add subtracts that step.
func (at *assignmentTable) add(e *store.Entry) {
	r := &e.Record.Run
	run := journal.Run{ID: r.ID, Actor: r.Actor, By: r.By, Batch: r.Batch, Group: r.Group, Schedule: r.Schedule, Node: r.Node, State: r.State, Stored: r.Stored}
	a := &assignment{run: run, since: at.round.now}
	if e.Waiting != nil {
		// Parts has the ids of the stored pieces of a large request, which must be deleted later.
		a.parts = e.Waiting.Parts
		a.cancel = e.Waiting.Cancel
		// Moves is the version of a run.
		a.version = r.Moves
	}
	if a.cancel != nil {
		a.version -= queue.CancelVersionStep
	}
	at.byRun[r.ID] = a
}

// sendCancel adds the cancel of a, if any, to the message that its node gets after the next commit. A cancel is held
// back until sendCancelAt, so that the canceling client can reach the node first and count the run as stopped. If the
// message is full, the dispatcher's periodic maintenance tries again.
func (at *assignmentTable) sendCancel(a *assignment) {
	if a.cancel == nil || at.round.now.Before(a.sendCancelAt) {
		return
	}
	if n := at.round.noticeFor(a.run.Node); len(n.Cancels) < journal.MaxCancels {
		n.Cancels = append(n.Cancels, *a.cancel)
	}
}

// hasCancel reports whether a node has that run, and must cancel it.
func (at *assignmentTable) hasCancel(run identity.UUID) bool {
	a := at.of(run)
	return a != nil && a.cancel != nil
}

// missing returns those of the runs that the table does not have.
func (at *assignmentTable) missing(runs []identity.UUID) []identity.UUID {
	return slices.DeleteFunc(slices.Clone(runs), func(id identity.UUID) bool { return at.has(id) })
}
