package attempt

import "context"

// AfterPath is the route at which a run reads what it has waited for; see package worker.
const AfterPath = "/v1/after"

// The parts of that work for which a run can ask.
const (
	PartResult  = "result"
	PartResults = "results"
	PartError   = "error"
)

// Awaited names the work for which a run has waited. It does not change.
type Awaited struct {
	ID      [16]byte // Of a run, a list or a batch.
	Waiter  [16]byte // The run that has waited.
	IsTree  bool
	IsBatch bool
	Jobs    int    // How many of its own the batch had at its end, or zero if that is not known.
	Shared  int    `cbor:",omitempty"` // How many runs outside of the batch the wait has covered.
	State   string // How the work has ended.
	Reason  string

	// IsRetry says that Waiter repeats the run that has waited. State may then be empty, and IsBatch is not known.
	IsRetry bool
	// IsHidden says that the job may learn only State and Reason.
	IsHidden bool
}

// A ReadAfter returns some lines of the answer of [AfterPath], after the first from.
type ReadAfter func(ctx context.Context, part string, from int) ([]byte, error)
