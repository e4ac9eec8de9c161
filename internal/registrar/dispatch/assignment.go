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
	run     journal.Run // Only what selects it, and its node.
	since   time.Time
	version int             // Of the run when it was assigned.
	parts   []identity.UUID // Of its request, until it has begun.
	askAt   time.Time       // When its node is next asked whether it has the run.

	isProof bool // The queue has given the run to its node, which may therefore act as its owner (Q39).

	isNew bool // The run bypasses the queue, and this term has added it.

	cancel       *queue.Cancel // The node gets it until the run is over.
	sendCancelAt time.Time     // Until then, the canceller may reach the node itself, and count the run.
	freeGroupAt  time.Time     // When the group of a lost run goes on.
}

// isUnbegun reports whether the node of the run is not known to have begun it.
func (a *assignment) isUnbegun() bool { return a.run.State == journal.RunQueued }

// mayBeWithdrawn reports whether the run bypasses the queue, and its actor may still refuse it.
func (a *assignment) mayBeWithdrawn() bool { return !a.run.Stored && a.isUnbegun() }

// isStartingAt reports whether a may be withdrawn by node. a may be nil, as for the next three methods.
func (a *assignment) isStartingAt(node identity.NodeID) bool {
	return a != nil && a.mayBeWithdrawn() && a.run.Node == node
}

// isAttempt reports whether r, which node has reported, is the attempt of a.
func (a *assignment) isAttempt(node identity.NodeID, r *journal.Run) bool {
	return a != nil && a.run.Node == node && r.Moves == a.version+queue.ReportVersionStep
}

// knows reports whether the store has the state r already.
func (a *assignment) knows(node identity.NodeID, r *journal.Run) bool {
	if !a.isAttempt(node, r) || a.isLost() {
		return false
	}
	return a.run.State == r.State && a.run.IsOverdue == r.IsOverdue
}

// isReturnedBy reports whether r, which node has sent, is about a.
func (a *assignment) isReturnedBy(node identity.NodeID, r queue.Return) bool {
	if r.Version == queue.AnyVersion {
		return a.isStartingAt(node)
	}
	return a != nil && a.run.Node == node && r.Version == a.version
}

// isLost reports whether the run is over, and a only remains to hold up its group until the processes are surely gone.
func (a *assignment) isLost() bool { return !a.freeGroupAt.IsZero() }

// An assignmentTable has the open runs that nodes have, and passes cancels on to these nodes. The order does not know
// those that have bypassed the queue.
type assignmentTable struct {
	round *round

	byRun map[identity.UUID]*assignment
}

func newAssignmentTable(rd *round) *assignmentTable {
	return &assignmentTable{round: rd, byRun: make(map[identity.UUID]*assignment)}
}

// of returns the assignment of a run, or nil if no node has it.
func (at *assignmentTable) of(run identity.UUID) *assignment { return at.byRun[run] }

func (at *assignmentTable) has(run identity.UUID) bool { return at.byRun[run] != nil }

func (at *assignmentTable) all() iter.Seq2[identity.UUID, *assignment] { return maps.All(at.byRun) }

func (at *assignmentTable) ids() []identity.UUID { return slices.Collect(maps.Keys(at.byRun)) }

func (at *assignmentTable) remove(run identity.UUID) { delete(at.byRun, run) }

// unbegunOn returns the runs that the queue has given to node and that are not known to have started, so that the node can return
// those it never received. Lost runs are left out, because they remain in the table only to keep the next run of their
// group from starting until their processes are surely gone.
func (at *assignmentTable) unbegunOn(node identity.NodeID) (runs []queue.Return) {
	for id, a := range at.byRun {
		isOnItsWay := a.run.Stored && a.isUnbegun() && !a.isLost()
		if isOnItsWay && a.run.Node == node {
			runs = append(runs, queue.Return{Run: id, Version: a.version})
		}
	}
	return runs
}

// on returns the open runs of a node.
func (at *assignmentTable) on(node identity.UUID) (runs []identity.UUID) {
	for id, a := range at.byRun {
		if a.run.Node.UUID == node && !a.isLost() {
			runs = append(runs, id)
		}
	}
	return runs
}

// nodes returns the nodes that have open runs.
func (at *assignmentTable) nodes() map[identity.NodeID]bool {
	nodes := make(map[identity.NodeID]bool)
	for _, a := range at.byRun {
		if !a.isLost() {
			nodes[a.run.Node] = true
		}
	}
	return nodes
}

// add records that the run e is on a node, and keeps only the fields that the dispatcher needs. Its begin, or else its
// cancel, has raised its version since its assignment.
func (at *assignmentTable) add(e *store.Entry) {
	r := &e.Record.Run
	run := journal.Run{
		ID: r.ID, Actor: r.Actor, By: r.By, Batch: r.Batch, Group: r.Group, Schedule: r.Schedule, Node: r.Node,
		State: r.State, Stored: r.Stored, IsOverdue: r.IsOverdue,
	}
	a := &assignment{run: run, since: at.round.now, askAt: at.round.now.Add(maintainEvery), version: r.Moves, cancel: e.Cancel}
	a.isProof = isFromQueue(e)
	if e.Waiting != nil {
		a.parts = e.Waiting.Parts // They must be deleted later.
	}
	if !e.IsAssigned() {
		a.version -= queue.ReportVersionStep
	} else if a.cancel != nil {
		a.version -= queue.CancelVersionStep
	}
	at.byRun[r.ID] = a
}

// ask asks the node of a whether it has the run, if that is due. Before the begin, the answer with the assignment may have
// been lost. After it, the store may have lost the end.
func (at *assignmentTable) ask(a *assignment) {
	if !at.round.hasCome(a.askAt) {
		return
	}
	n := at.round.noticeFor(a.run.Node)
	if len(n.Expected) >= roundRuns {
		return
	}
	n.Expected = append(n.Expected, queue.Return{Run: a.run.ID, Version: a.version})
	if !a.isUnbegun() {
		a.askAt = at.round.now.Add(AskEvery)
	}
}

// noteCancel gives a the cancel c, and reports whether that is its first. A later one can only add a kill (W11).
func (a *assignment) noteCancel(c *queue.Cancel) (isFirst bool) {
	switch {
	case a.cancel == nil:
		a.cancel = cancelFor(a.run.ID, c)
		return true
	case c.Kill && !a.cancel.Kill:
		a.cancel = new(*a.cancel) // The entry of the run shares it.
		a.cancel.Kill = true
	}
	return false
}

// cancelNow sends c to the node of a after the next commit, and reports whether it is the first cancel of the run. The
// caller must have it stored by [queueState.cancelOne].
func (at *assignmentTable) cancelNow(a *assignment, c *queue.Cancel) (isFirst bool) {
	isFirst = a.noteCancel(c)
	a.sendCancelAt = time.Time{}
	at.sendCancel(a)
	return isFirst
}

// sendCancel adds the cancel of a, if any, to the message that its node gets after the next commit. A cancel is held
// back until sendCancelAt, so that the canceling client can reach the node first and count the run as stopped. If the
// message is full, the dispatcher's periodic maintenance tries again.
func (at *assignmentTable) sendCancel(a *assignment) {
	if a.cancel == nil || at.round.now.Before(a.sendCancelAt) {
		return
	}
	if n := at.round.noticeFor(a.run.Node); len(n.Cancels) < queue.MaxCancels {
		n.Cancels = append(n.Cancels, *a.cancel)
	}
}

// hasCancel reports whether a node has that run, and must cancel it.
func (at *assignmentTable) hasCancel(run identity.UUID) bool {
	a := at.of(run)
	return a != nil && a.cancel != nil
}
