package manager

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/pool"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/runlog"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/process"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A run is what a Manager holds of one run.
type run struct {
	id          identity.UUID
	logID       identity.UUID                 // The id under which the output of this attempt is kept.
	renamedLog  atomic.Pointer[identity.UUID] // It replaces logID after the snooze of a run without retries.
	ctx         context.Context               // Of the work.
	stop        context.CancelCauseFunc       // Cancels it.
	begun       chan struct{}                 // Closed when the actor has taken the work.
	done        chan struct{}                 // Closed when the work has ended.
	err         error                         // Why the work did not begin. It may be read after done is closed.
	inbox       chan delivery                 // Input for the work.
	inputClosed chan struct{}                 // Closed when the work takes no more input.
	inputCloser sync.Once                     // Closes it.
	isFunction  bool                          // The endpoint was called. Only the goroutine of the work uses this.

	state      state              // Only transition changes it.
	assignment *assignment        // Nil unless the run is from the queue.
	pool       enforcer           // Nil unless its actor is a pool of this node.
	tracker    *pool.Tracker      // Nil unless its actor is a pool of this node.
	taken      time.Time          // When any other actor took the work, or zero.
	inGo       *goworker.Endpoint // Nil unless its actor is a Go actor that has slots.
	guard      guard              // Nil unless a shim enforces its deadlines, or it has a lease in a Go actor.
	timeout    process.Instant    // That of guard.
	isReplaced bool               // Its first cancel was that of a newer run of its group.
	isCanceled bool               // A person or a program has canceled it.
	canceledBy *queue.Cancel      // The first such cancel that is not in the name of this node, or nil.
	wave       identity.UUID      // Of the cancel that has ended it.
	cancelSpan [25]byte           // The latest span of that cancel.

	tooSlow     *cluster.TooSlow // Nil unless its handler has outlasted the grace period of a stop.
	overdue     chan struct{}    // Closed when tooSlow is set. It is made on first use.
	overdueSlot goworker.Slot    // Nil unless its call has given up on the handler. It knows which stop came first.

	decided        chan struct{} // Closed when the dispatcher has the end, or the run is returned; nil without a retry left.
	undecidedEnd   *runs.End     // The end of the attempt until then.
	isRetried      bool          // That end was not final.
	noRetry        bool          // No attempt may follow.
	retryIn        time.Duration
	isDone         bool // It has failed after its work was done.
	hadInput       atomic.Bool
	isCallOver     atomic.Bool // Nothing takes input any more, even if the work has yet to end.
	repeatsLoss    bool        // The dispatcher repeats the attempt if it is lost, and so must know of its input.
	isInputKnown   atomic.Bool // It takes none, or the dispatcher knows that it gets data.
	repeatsDrain   bool        // The dispatcher repeats the attempt after a drain, unless it has taken input.
	retriesTimeout bool        // The dispatcher retries the attempt after its timeout.

	timeLimit  time.Duration // The timeout of the attempt.
	deployWait time.Duration

	private      bool               // Arguments, result and output stay out of the history.
	record       *journal.RunRecord // What all of its records have in common; nil after the last one.
	key, request journal.Hash       // Those of record, which they outlast.
	version      int                // With which the store has assigned it, unless it is from the queue.
	mayBeStored  bool               // The dispatcher may have it as assigned to this node, although it is not from the queue.

	writing     sync.Mutex // Keeps the frames in order, and guards what follows. It is locked before the manager's lock.
	log         *runlog.Writer
	textLog     *runlog.Writer // It also has printed text. Nil until a function prints.
	written     uint64         // The number of the last frame, without printed text.
	printed     uint64         // How many frames of printed text were written.
	hasReturned bool           // The work has returned, so what it prints is dropped.

	argSize    int           // What the run adds to Manager.argBytes.
	unattended time.Duration // How long it may go on without a reader.
	client     clientState
	runs.End   // What clients are told. Its Result is in output.
	output     *output
	progress   *journal.Progress // What readers get. It follows Run.Progress.
	hadResult  bool              // The work returned a result, which the cache may have dropped since.
	fitsRecord bool              // Its last record has all of its output, and its result unless that is large.
	isRead     bool              // A reader has got its result and output, or it has neither.
	changed    chan struct{}     // Closed at the next frame, or at the end; nil if no reader waits.
	beginTimer *time.Timer       // Reports the begin of a run from the queue.
	timer      *time.Timer       // Forgets the run after its end.

	large     *queue.Content // Nil unless it has a large result, or large arguments, that the history lacks.
	largeArgs *job.Spec      // Nil unless the run has not been queued, and its record has no room for its arguments.
}

// transition applies the event e to the state of r, and reports whether the state changed. In the state assigned, a run
// from the queue is on its way to a reserved worker. Leaving that state ends the reservation. The manager's lock is
// held.
func (r *run) transition(e event) bool {
	to := transitions[r.state][e]
	if to == unchanged {
		return false
	}
	if r.state == assigned {
		r.assignment.releaseWorker()
	}
	r.state = to
	return true
}
