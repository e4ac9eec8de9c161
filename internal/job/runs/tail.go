package runs

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A Tail is the latest output of an attempt that has not ended. Its node saves it in the history, where it stands in
// for the final record if the node never sends that.
type Tail struct {
	Run     identity.UUID
	By      string
	Attempt int
	Output  RecordedLog  // Without printed text.
	Log     *RecordedLog `cbor:",omitempty"` // With that text, if there is any.
	// IsOver says that the node has delivered the final record. The tail then has no output.
	IsOver bool `cbor:",omitempty"`
}

// A TailReport is a node's message with tails.
type TailReport struct {
	Revision uint32 // It rises with each report of the node, so that a late one replaces nothing.
	Tails    []Tail
}

// TailOf returns an empty tail for the current attempt of run.
func TailOf(run *journal.Run) Tail { return Tail{Run: run.ID, By: run.By, Attempt: attemptOf(run)} }

// ID returns the id under which t is stored. It depends on the sender and the owner, so that neither another node nor
// another owner's run with the same id can supply the output.
func (t *Tail) ID(node identity.NodeID) (id identity.UUID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "tail %v %v %d %s", node.UUID, t.Run, t.Attempt, t.By))
	copy(id[6:], sum[:])
	id[6] |= 0x80 // Stored ids have this bit.
	return id
}

// Size returns roughly how many bytes t takes in the store.
func (t *Tail) Size() int {
	size := 512 + len(t.By) + len(t.Output.Data)
	if t.Log != nil {
		size += len(t.Log.Data)
	}
	return size
}

// AddTo puts the output of t into record, in the form in which a final record has it.
func (t *Tail) AddTo(record *journal.RunRecord) {
	t.Output.copyTo(record)
	if t.Log != nil {
		record.Details = (&Details{Log: t.Log}).Encode()
	}
	record.Trim()
}

// MayLackEnd reports whether run may have had output after the last frame that readers get, because it is lost.
func MayLackEnd(run *journal.Run) bool {
	return run.State == journal.RunLost && !run.NeverBegun
}

// readTail gives r the output that the silent node of run has saved. A reader that has frames already gets none, because
// it would skip output that the node may still have.
func (a Attacher) readTail(ctx context.Context, run journal.Run, v View, r Reader) error {
	if v.After > 0 || v.OnlyEnd {
		return nil
	}
	record, err := a.Client().recordAt(ctx, queue.RecordID(&run), run)
	inLog := v.Logs && useLog(&record)
	if err != nil || len(record.Output) == 0 || attemptOf(&record.Run) != attemptOf(&run) {
		return err
	}
	if r.Attached != nil {
		if err := r.Attached(run); err != nil {
			return err
		}
	}
	frames, at, isCut := v.within(&record)
	return r.takeRecorded(frames, at, isCut, inLog)
}
