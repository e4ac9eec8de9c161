package store

import (
	"fmt"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Lose returns an entry that declares the unfinished run e lost. In its reason, how follows the name of the node. ended
// is zero if the time of the loss is unknown; commands then do not run the job again by themselves.
//
// Of two entries for a run, the higher version wins. This one gets the lowest version that a result from the node could
// have. So it replaces each unfinished state, and the node's own result replaces it, in whatever order they arrive.
func (e *Entry) Lose(ended time.Time, how string) *Entry {
	r := e.Record.Run
	r.Reason = fmt.Sprintf("its node %v %s", r.Node, how)
	r.Ended = ended.UTC().Truncate(time.Millisecond)
	switch {
	// The run is known only from a backup, so it may have ended at any time.
	case e.Restored:
		r.Reason += journal.AfterBackup
		r.Ended = time.Time{}
	// The state queued may be out of date. If the time of the loss is unknown, the node may have worked on unnoticed.
	// Also, runs that were handed over or have time limits may start before their node reports that.
	case r.State == journal.RunQueued && (ended.IsZero() || mayStartUnreported(&r)):
		r.Reason += "; the run may have begun"
	case r.State == journal.RunQueued:
		r.Reason = "never begun: " + r.Reason
		r.NeverBegun = true
	}
	// Moves is part of the version. A node's reports raise it by ReportVersionStep, and none
	// has arrived yet, so it is raised here. A pending cancel has already added a part of that step.
	if e.IsAssigned() {
		r.Moves += queue.ReportVersionStep
		if e.Cancel != nil {
			r.Moves -= queue.CancelVersionStep
		}
	}
	// To is the node to which the run was being handed over.
	r.State, r.To = journal.RunLost, identity.NodeID{}
	// FromEvent is the source with the lowest version. Given says that the registrars declared this end, not the node.
	// Merging fills in the arguments from the earlier record.
	return &Entry{Record: &journal.RunRecord{Run: r, Partial: true, NoArgs: true}, Source: FromEvent, Verdict: Given}
}

// mayStartUnreported reports whether a run that the store has as queued may have started all the same. Only a run that
// waits at its own node, and has no time limits, is sure to report its start first.
func mayStartUnreported(r *journal.Run) bool {
	isHandedOver := r.Stored || r.To != identity.NodeID{} // By the queue, or to another node.
	hasLimits := r.LostAfter > 0 || r.KilledAfter > 0
	return isHandedOver || hasLimits
}

// LoseByTime returns the entry that marks the run e as lost because its node was silent for too long. The reason warns
// that the run may have succeeded. A run from a backup has its own warning, and no known time of its end.
func (e *Entry) LoseByTime(now time.Time, how string) *Entry {
	// A silent node may have begun the run unnoticed. With a zero time, Lose never claims otherwise, so the time of the
	// end is set afterwards, in the same form as Lose would. how follows the node's name in the reason.
	verdict := e.Lose(time.Time{}, how)
	if !e.Restored {
		r := &verdict.Record.Run
		r.Ended = now.UTC().Truncate(time.Millisecond)
		r.LostByTime = true
		r.Reason += queue.MayHaveSucceeded
	}
	return verdict
}

// IsVerdict reports whether e is a run that the registrars have called lost, and not its node.
func (e *Entry) IsVerdict() bool { return e.Verdict == Given || e.Source == Declared }

// VerdictCancel is the reason of the cancel that a node gets for a run with a verdict. The run stays lost if it ends by
// that.
const VerdictCancel = "the registrars have declared it lost"

// lostUnder returns a copy of the canceled run e that keeps its output, but is lost for the reason in verdict, the
// entry that declared it lost. It applies when a silent node returns and cancels such a run as it was told to. That
// cancel only follows from the loss, so the canceller is that of verdict, if any. It also proves that the run did not
// succeed, so the warning that it may have is dropped.
func (e *Entry) lostUnder(verdict *Entry) *Entry {
	lost := *e
	// Entries are immutable, so copy the record. Given says that the registrars declared the loss, not the node.
	lost.Record, lost.Verdict = new(*e.Record), Given
	r := &lost.Record.Run
	r.State, r.Reason = journal.RunLost, strings.TrimSuffix(verdict.Record.Run.Reason, queue.MayHaveSucceeded)
	r.Canceller = verdict.Record.Run.Canceller
	return &lost
}

// withCancelOf returns e with the cancel that earlier names, if both are lost. A node that was cut off reports the loss
// of a run without having heard of its cancel.
func (e *Entry) withCancelOf(earlier *Entry) *Entry {
	if e.Record.Run.State != journal.RunLost || earlier.Record.Run.Canceller.Name == "" {
		return e
	}
	named := *e
	named.Record = new(*e.Record) // Entries are immutable.
	queue.InheritCancel(&named.Record.Run, &earlier.Record.Run)
	return &named
}
