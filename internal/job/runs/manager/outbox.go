package manager

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/door"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/notes"
	"github.com/tandem-actors/tandem/internal/journal"
)

const (
	// noteTimeout is how long a run waits for its note.
	//
	// Limit (failures): Wait for the state directory before a run begins: {}. The node refuses the run as busy.
	noteTimeout = 5 * time.Second
	syncTimeout = 500 * time.Millisecond // How long a client waits for the sync of an end that the store lacks.
	storedPoll  = 200 * time.Millisecond // How often a manager checks which ends are stored.
	// roundsPerProbe is after how many of these checks it asks whether there is a store at all.
	roundsPerProbe = 25
	// maxMisses is how many probes in a row must find no store. A registrar may need minutes to open its own.
	maxMisses = 120
	// minNotes is how large the notes may always grow.
	//
	// Limit (failures): Ends that a node with a state directory keeps for the store: a quarter of `limits.run_memory`, and at
	// least {bytes}. The node refuses further runs as busy.
	minNotes = 32 << 20
	// maxReported is how many bytes of ends are trusted to the journal, which drops the oldest of too many reports.
	maxReported = 16 << 20
)

// An outbox makes sure that the store learns how each run has ended, even if the node crashes or the registrars are
// away. It writes a note of the run to disk before the work begins, and adds the end later. It keeps the note and the
// run's lease until the store has that end.
type outbox struct {
	node       *cluster.Node
	dispatcher *queue.Client
	leases     *leaseTable
	notes      *notes.File   // Nil if the node has no state directory.
	maxSize    int           // With this many bytes of notes, the node takes no more runs.
	changed    chan struct{} // Signals that there are ends to watch.

	mu   *sync.Mutex // The manager's lock. It guards ends, and is held for calls of the two functions.
	ends map[identity.UUID]*pendingEnd
	// isHeld reports whether a run is from the queue, and the dispatcher has yet to confirm its end.
	isHeld func(identity.UUID) bool
	// argBytes returns the size of the arguments of all open runs.
	argBytes func() int
}

// A pendingEnd is the end of a run that the store may lack.
type pendingEnd struct {
	record       *journal.RunRecord // Nil without notes.
	mayBeDropped bool               // The journal may have dropped it.
}

// addBegin records on disk that the new run r is about to begin, so that it can be reported after a crash. For a run
// from the queue its id is enough. The store may never have heard of any other run, so that is described in full,
// except for its arguments. o.mu is held.
func (o *outbox) addBegin(r *run) {
	// After the store was restored from a backup, the run may be here again. Its earlier end is then obsolete.
	delete(o.ends, r.id)
	if r.assignment != nil {
		o.notes.Begin(r.id, nil)
		return
	}
	// Key and Request are the hashes of the idempotency key and of its request.
	record := journal.RunRecord{Run: r.Run, NoArgs: true, Key: r.record.Key, Request: r.record.Request}
	if record.Key != (journal.Hash{}) {
		record.Options = r.record.Options // They have the aliases of Request.
	}
	// The run did not wait in the queue, so it exists since the moment it begins. Runs report their times in UTC.
	record.Run.Since = time.Now().UTC()
	record.Run.Begun = record.Run.Since
	runs.SetTrace(&record, trace.SpanContextFromContext(r.ctx))
	o.notes.Begin(r.id, &record)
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
	_ = o.notes.AwaitSync(ctx) // The client is asked to store the end in any case.
}

// hasRoom reports whether the ends that wait for the store leave room for another run.
func (o *outbox) hasRoom() bool { return o.notes.Size() < o.maxSize }

// addEnd keeps the final record of a run on disk until the store has it (invariant R11). A run may have a lease, a time
// after which the registrars declare it lost unless the node renews it. Renewals go on while the run is in o.ends.
// Without a state directory (o.notes) and a lease, there is nothing to keep.
//
// The caller must queue the record for sending before it releases o.mu, because a record that is not waiting to be sent
// counts as stored. requeue is nil unless the run has snoozed.
func (o *outbox) addEnd(record journal.RunRecord, requeue *queue.Requeue) {
	if o.notes == nil && !o.leases.has(record.Run.ID) {
		return
	}
	end := new(pendingEnd)
	if o.notes != nil {
		o.notes.End(&record, requeue)
		end.record = &record
	}
	o.ends[record.Run.ID] = end
	chans.Signal(o.changed)
}

// release drops the note and the lease of a run whose end is stored, or that has not begun. o.mu is held.
func (o *outbox) release(id identity.UUID) {
	o.notes.Forget(id)
	o.leases.remove(id)
	delete(o.ends, id)
}

// confirm releases a run whose whole record the dispatcher has stored, if its end was waiting for that. o.mu is held.
func (o *outbox) confirm(id identity.UUID) {
	if o.ends[id] != nil {
		o.release(id)
	}
}

// withdraw drops the note and the lease of a refused start, which must leave no record. o.mu is held.
func (o *outbox) withdraw(id identity.UUID) {
	o.notes.Withdraw(id)
	o.leases.remove(id)
}

// watchEnds forgets ended runs as their final records (o.ends) reach the store, until ctx is done. It sends again the
// records that may have been dropped on the way. Now and then it checks whether the cluster has a store at all, because
// they would otherwise pile up forever.
func (o *outbox) watchEnds(ctx context.Context) {
	var probes storeProbes
	// The loop polls only while there are ends, for which it signals itself below.
	for round := 1; awaitSignal(ctx, o.changed) && sleep.For(ctx, storedPoll) == nil; round++ {
		if round%roundsPerProbe == 1 {
			o.probeStore(ctx, &probes)
		}
		resend := o.releaseStored()
		// stored is how many ends, from the first on, reached the store. The next round repeats the others.
		stored, _ := o.dispatcher.StoreEnds(ctx, o.node.ID().Node, resend, nil)
		o.mu.Lock()
		for _, end := range resend[:stored] {
			// While the lock was free, the end may have been released, or replaced by a newer one.
			if kept := o.ends[end.Run.ID]; kept != nil && kept.mayBeDropped {
				o.release(end.Run.ID)
			}
		}
		if len(o.ends) > 0 {
			chans.Signal(o.changed)
		} else {
			// Probing pauses now, so the series of probes that found no store starts over.
			probes.misses = 0
		}
		o.mu.Unlock()
	}
}

// storeProbes is what a manager has found out about the store.
type storeProbes struct {
	misses   int // How many in a row have found a registrar without one, such as that of a Go program.
	hasFound bool
}

// probeStore checks whether the cluster has a store at all; a registrar in a Go program has none. The node keeps the
// results of runs on disk (o.notes) until they are stored, so they would pile up until it refuses runs.
//
// A miss is a probe that finds a registrar but no dispatcher. That also happens during a change of leader, so the
// results are dropped only after many misses in a row, or after two if no store was ever found and their space is
// filling up.
func (o *outbox) probeStore(ctx context.Context, p *storeProbes) {
	ctx, stop := context.WithTimeout(ctx, time.Second)
	defer stop()
	q := o.dispatcher
	_, err := q.Bus.Request(ctx, queue.Subject(q.Realm, q.Node), queue.EncodeRequest(queue.Ping{}, time.Now()))
	p.hasFound = p.hasFound || err == nil
	if !errors.Is(err, cluster.ErrUnreachable) || !hasRegistrar(ctx, o.node) {
		p.misses = 0
		return
	}
	neverHadStore := p.misses > 0 && !p.hasFound
	// minNotes is the least space that any node allows for these results.
	if p.misses >= maxMisses || neverHadStore && o.notes.Size() > minNotes/2 {
		// This drops the results, except those of runs from the queue that the dispatcher has yet to confirm.
		o.releaseUnqueued()
	}
	p.misses++
}

// releaseUnqueued gives up on reporting the ended runs that did not come from the queue, and drops their records from
// disk. It is for a cluster without a store, where these records would pile up forever.
func (o *outbox) releaseUnqueued() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for id := range o.ends {
		// isHeld is true for a run from the queue whose end the dispatcher has yet to confirm.
		if !o.isHeld(id) {
			o.release(id)
		}
	}
}

// releaseStored forgets the ended runs whose final records reached the store. The journal, which sends these records,
// drops some when too many bytes wait, and a dropped one looks like a delivered one. Records that waited during such a
// backlog are therefore kept, and returned for the caller to send again.
func (o *outbox) releaseStored() (resend []journal.RunRecord) {
	o.mu.Lock()
	defer o.mu.Unlock()
	size := 0
	for _, end := range o.ends {
		if end.record != nil {
			size += end.record.Size()
		}
	}
	// o.notes is nil on a node without a state directory, which keeps no records for resending. The backlog also
	// includes the reports of unfinished runs, with their arguments.
	mayOverflow := o.notes != nil && size+o.argBytes() > maxReported
	for id, end := range o.ends {
		end.mayBeDropped = end.mayBeDropped || mayOverflow
		// The final record is still on its way: the queue has yet to confirm it (isHeld), or the journal has yet to
		// send it.
		if o.isHeld(id) || !o.node.Internal(door.Key{}).Journal().IsReported(id) {
			continue
		}
		if end.mayBeDropped {
			resend = append(resend, *end.record)
		} else {
			o.release(id)
		}
	}
	return resend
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
	// Runs whose results are in the store need no recovery.
	o.releaseStored()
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
