package runs

import (
	"context"
	"math"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/journal"
)

// PeekLog returns the output that a run has so far, including what a function has printed.
const PeekLog = cluster.Func[Attachment, Excerpt]("peek-log")

// An Excerpt is the first frames of a view. It is empty if the manager does not have the run, or the next frame is too
// large.
type Excerpt struct {
	Updates []Update    `cbor:",omitempty"`
	At      uint64      `cbor:",omitempty"` // The number of the last frame in Updates.
	Last    uint64      `cbor:",omitempty"` // The number of the newest frame of the run.
	Run     journal.Run `cbor:",omitzero"`  // Its state before the frames were read.
}

// isOf reports whether the manager has answered about run, and about its current attempt. An empty excerpt is of no
// run.
func (e *Excerpt) isOf(run *journal.Run) bool {
	return e.Run.State != "" && checkSame(run, &e.Run) == nil && attemptOf(&e.Run) == attemptOf(run)
}

// Peek gives r the output that run has so far, including what a function has printed, and does not wait for more. It is
// meant for readers that poll. Its result has only the Run, and it calls only r.Frame, for each numbered piece of
// output, and r.Gap, for pieces that are missing.
//
// Peek asks the run's node with single requests instead of a stream. These leave no events in the journal and do not
// count as a reader that keeps the run going. If they do not suffice, as for a large frame or a run that the node
// lacks, it attaches to the run as a regular reader. It does not ask a silent node, but reads what that has saved.
func (a Attacher) Peek(ctx context.Context, run journal.Run, v View, r Reader) (End, error) {
	v.NoFollow, v.Logs = true, true
	if run.IsSilent() && v.Attempt == 0 {
		return End{Run: run}, a.readTail(ctx, run, v, Reader{Frame: r.Frame, Gap: r.Gap})
	}
	// A single request works only for the current attempt, and only while a node has the output (Kept), which none does
	// while the run is queued. So v must neither name an attempt nor begin in an earlier one.
	isCurrent := v.Attempt == 0 && v.firstAttempt(&run) == attemptOf(&run)
	for to := uint64(math.MaxUint64); isCurrent && run.Kept && !IsInQueue(&run); {
		excerpt, err := PeekLog.Call(ctx, a.Node.Internal(door.Key{}).Service(run.Node, Service), Attachment{ID: run.ID, View: v})
		// Attach instead if the answer is empty, is about another run or attempt, or is older than the end in run.
		isOutdated := run.IsOver() && !excerpt.Run.IsOver()
		if err != nil || !excerpt.isOf(&run) || isOutdated {
			break
		}
		for _, next := range excerpt.Updates {
			if err := r.take(next); err != nil {
				return End{}, err
			}
		}
		// An excerpt reaches up to frame At, and Last is the run's newest frame. Stop at the Last of the first answer,
		// or a run that keeps printing would never let Peek return. An ended run is read to its end.
		if to = min(to, excerpt.Last); excerpt.At >= excerpt.Last || excerpt.At >= to && !excerpt.Run.IsOver() {
			return End{Run: excerpt.Run}, nil
		}
		v = View{After: excerpt.At, NoFollow: true, Logs: true}
	}
	end, err := a.Attach(ctx, run, v, Reader{Frame: r.Frame, Gap: r.Gap})
	return End{Run: end.Run}, err
}
