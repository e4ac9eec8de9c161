package dispatch

import (
	"github.com/tandem-actors/tandem/internal/base/lease"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

// The runs of all entities of a kind wait in one queue, and are offered to the hosts of that kind. So a million keys cost
// no more than one name. Only the record of a run names its entity, which the node starts.

// checkKind refuses a run or a schedule for an entity, if nothing shows that its kind has ever had a host.
func (pt *poolTable) checkKind(a *queue.Add) queue.Answer {
	if a.Checked || pt.isKnown(subqueueOf(&a.Record.Run).Actor) {
		return queue.Answer{}
	}
	return refusal(queue.AskNode, "a node must check that the kind has a host")
}

// withholdEntities makes w lack all runs of entities, if its node would take them for runs of the host itself.
func withholdEntities(w *queue.Want) {
	if lease.IsEntity(w.Subqueue.Actor) && !w.Entities {
		w.Lacks, w.Endpoints = append(w.Lacks, w.Endpoints...), nil
		w.Why = "nodes of release 0.5.0 take no queued runs for entities: update one that has the kind"
	}
}
