package dispatch

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

const (
	idWeight   = len(identity.UUID{}) + 1 // The bytes of an encoded id.
	codeWeight = 2 * idWeight             // Those of a [queue.Code] without its hash.
)

// weightOf returns how many bytes the assignment of the waiting run e takes at most, in an answer or in a commit. That
// may have the run twice, because of its template for a retry.
func weightOf(e *store.Entry) int {
	size := e.Size() + runWeight(&e.Record.Run) + waitingWeight(e.Waiting)
	if e.Record.Args == nil { // A new term loads the runs without their arguments.
		size += e.Waiting.Size
	}
	return min(2*size, maxWeight)
}

// runWeight returns the bytes of the texts of r that [store.Entry.Size] leaves out.
func runWeight(r *journal.Run) int {
	size := actorWeight(&r.Actor) + actorWeight(&r.Canceller) + len(r.Node.Name) + len(r.To.Name)
	size += len(r.Endpoint) + len(r.By) + len(r.Group) + len(r.Schedule) + len(r.State) + len(r.CanceledAfter) + len(r.Format)
	for _, a := range r.Earlier() {
		size += len(a.Node.Name) + len(a.State)
	}
	if p := r.Progress; p != nil {
		size += len(p.Text)
	}
	if w := r.Waits; w != nil {
		size += len(w.Cause) + len(w.Text) + len(w.Pool)
	}
	return size
}

// waitingWeight returns the bytes of the texts and lists of w, without its request.
func waitingWeight(w *queue.Waiting) int {
	size := len(w.Endpoint) + len(w.Gateway) + len(w.MinRelease) + len(w.LaterOptions) + len(w.Avoid)
	size += len(w.Parts)*idWeight + len(w.Deploy.Reason)
	for _, code := range w.Deploy.Mismatched {
		size += codeWeight + len(code.Hash)
	}
	if p := w.Plan; p != nil {
		size += len(p.Extras.Reach)
	}
	if end := w.AfterEnd; end != nil {
		size += len(end.State) + actorWeight(&end.Canceller) + len(end.Reason)
	}
	return size
}

func actorWeight(a *identity.ActorID) int { return len(a.Name) + len(a.Node.Name) }
