package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// noteTimeout is how long a run waits for its note.
	//
	// Limit (failures): Wait for the state directory before a run begins: {}. The node refuses the run as busy.
	noteTimeout = 5 * time.Second
	syncTimeout = 500 * time.Millisecond // How long a client waits for the sync of an end that the store lacks.
	// minNotes is how large the notes may always grow.
	//
	// Limit (failures): Ends that a node with a state directory keeps for the store: a quarter of `limits.run_memory`, and at
	// least {bytes}. The node refuses further runs as busy.
	minNotes = 32 << 20
)

// An outbox makes sure that the store learns how each run has ended, even if the node crashes or the registrars are
// away. It writes a note of the run to disk before the work begins, and adds the end later. It keeps the note and the
// run's lease until the store has that end.
type outbox struct {
	node       identity.NodeID
	dispatcher *queue.Client
	leases     *leaseTable
	notes      *notes.File   // Nil if the node has no state directory.
	maxSize    int           // With this many bytes of notes, the node takes no more runs.
	changed    chan struct{} // Signals that there are large records.

	mu *sync.Mutex // The manager's lock. It guards what follows.
	// large has the ends that exchanges carry only in part, until the store has them whole.
	large      map[identity.UUID]*journal.RunRecord
	largeBytes int
}

// addBegin records on disk that the new run r is about to begin. After a crash, the store has all else. o.mu is held.
func (o *outbox) addBegin(r *run) {
	// After the store was restored from a backup, the run may be here again. Its earlier end is then obsolete.
	o.dropLarge(r.id)
	o.notes.Begin(r.id)
}

// awaitNote waits until the node's crash recovery file has a note of each run that is about to begin. Work must not
// begin sooner, because after a crash a run without a note counts as never begun, and is queued again (invariant R10).
// If the write takes too long, the error refuses the run as busy. If the run is canceled first, the error is the cause
// of ctx.
func (o *outbox) awaitNote(ctx context.Context) error {
	err := o.notes.AwaitWrite(ctx, noteTimeout)
	if errors.Is(err, notes.ErrSlow) {
		return errSlowDisk
	}
	return err
}

var errSlowDisk = fmt.Errorf("%w: this node could not note the run within %v; check the disk of its state directory", cluster.ErrBusy, noteTimeout)

// awaitSync waits briefly until the ends so far would outlast a power cut.
func (o *outbox) awaitSync() {
	ctx, stop := context.WithTimeout(context.Background(), syncTimeout)
	defer stop()
	_ = o.notes.AwaitSync(ctx) // The client gets the end in any case.
}

// hasRoom reports whether the ends that wait for the store leave room for another run. o.mu is held.
func (o *outbox) hasRoom() bool { return max(o.notes.Size(), o.largeBytes) < o.maxSize }

// addLarge keeps record, which follows its partial end in an exchange of its own. o.mu is held.
func (o *outbox) addLarge(record *journal.RunRecord) {
	o.large[record.Run.ID] = record
	o.largeBytes += record.Size()
}

func (o *outbox) dropLarge(id identity.UUID) {
	if record := o.large[id]; record != nil {
		o.largeBytes -= record.Size()
		delete(o.large, id)
	}
}

// release drops the note and the lease of a run whose end is stored, or that has not begun. o.mu is held.
func (o *outbox) release(id identity.UUID) {
	o.notes.Forget(id)
	o.leases.remove(id)
}

// confirm releases a run whose end the dispatcher has stored. The note stays while a large record is due (R11). o.mu is
// held.
func (o *outbox) confirm(id identity.UUID) {
	if o.large[id] == nil {
		o.release(id)
		return
	}
	o.leases.remove(id)
	chans.Signal(o.changed)
}

// sendLarge stores the large records until ctx is done. They have exchanges of their own, so that they delay no others.
func (o *outbox) sendLarge(ctx context.Context) {
	for awaitSignal(ctx, o.changed) {
		o.mu.Lock()
		due := slices.Collect(maps.Values(o.large))
		o.mu.Unlock()
		for _, record := range due {
			if !o.send(ctx, record) {
				_ = sleep.For(ctx, retryPause) // The loop notices the end of ctx.
				chans.Signal(o.changed)
				break
			}
		}
	}
}

// send stores one large record, and reports whether that has worked.
func (o *outbox) send(ctx context.Context, record *journal.RunRecord) bool {
	if _, err := o.dispatcher.StoreEnds(ctx, o.node, []journal.RunRecord{*record}, nil); err != nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if id := record.Run.ID; o.large[id] == record { // The run may be here again.
		o.dropLarge(id)
		o.notes.Forget(id)
	}
	return true
}

// awaitSignal waits for a signal on c, and reports false if ctx is done first.
func awaitSignal(ctx context.Context, c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

// close closes the file in which runs are recorded for crash recovery, and says in it what the node must clean up at
// its next start. haveEnded says that all processes of runs are gone. isSettled says that each run which the queue
// assigned to this node began or was given back.
func (o *outbox) close(haveEnded, isSettled bool) error {
	// Stopped leaves runs to report, Unfinished also processes to kill, and Settled nothing, so the file is removed.
	parting := notes.Stopped
	if !haveEnded {
		parting = notes.Unfinished
	} else if isSettled && o.notes.Size() == 0 {
		parting = notes.Settled
	}
	if err := o.notes.Close(parting); err != nil {
		return fmt.Errorf("save the notes of runs: %w", err)
	}
	return nil
}
