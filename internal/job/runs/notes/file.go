package notes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A File has the notes of this instance of a node. It also holds them in memory, so its user must bound [File.Size]. It
// is safe for concurrent use. A nil File notes nothing.
type File struct {
	dir    *Dir
	author Author
	path   string

	mustWrite chan struct{}
	mustSync  chan struct{}
	stop      context.CancelFunc
	wg        sync.WaitGroup
	length    int64  // Of the file on disk. It belongs to the goroutine that writes.
	head      int64  // The part of length that results take.
	spare     []byte // The empty buffer of the last write. It belongs to the goroutine that writes.

	mu          sync.Mutex               // Guards what follows. It is not held during I/O.
	disk        *os.File                 // Nil until a file could be made. Only the goroutine that writes changes it.
	frames      map[identity.UUID][]byte // The last note of each run that is not forgotten.
	size        int                      // Of frames.
	pending     []byte                   // The notes that wait for the next write.
	isGathering bool                     // Only notes that must be synced start a write.
	lastAdded   uint64                   // How many notes there have been.
	lastToSync  uint64                   // How many of them must be synced.
	lastAwaited uint64                   // For the sync of how many a caller has waited.
	syncDue     map[identity.UUID]uint64 // By run, the number of a recent note that must be synced.
	written     uint64                   // How many are written, or are known to be missing from a file that says so.
	synced      uint64                   // How many are synced.
	results     []*queue.Content         // For the header.
	lastResults uint64                   // How often there were new ones.
	keptResults uint64                   // The value of lastResults that the file on disk has.
	failure     error                    // Why the file must be written anew, or nil.
	changed     chan struct{}            // Closed when written, synced or failure changes. Nil while nobody waits.
}

// Create starts the file in which author, one process of a node, records its runs for recovery after a crash. If the
// disk is full or fails, the File logs that, and tries again by itself. The caller must close it.
func (d *Dir) Create(author Author) *File {
	f := &File{
		dir: d, author: author, path: filepath.Join(d.cfg.Path, author.Node.UUID.String()+suffix),
		mustWrite: make(chan struct{}, 1), mustSync: make(chan struct{}, 1), frames: make(map[identity.UUID][]byte),
		syncDue: make(map[identity.UUID]uint64),
	}
	// Scans for the files that earlier processes left behind must skip this one.
	d.seen[filepath.Base(f.path)] = true
	// The first rewrite creates the file.
	f.rewrite()
	ctx, stop := context.WithCancel(context.Background())
	f.stop = stop
	f.wg.Go(func() { f.writeAll(ctx) })
	f.wg.Go(func() { f.syncAll(ctx) })
	return f
}

// Begin notes that the work of a run is about to begin. It does not wait; see [File.AwaitWrite].
func (f *File) Begin(run identity.UUID) { f.add(note{Kind: begun, Run: run}) }

// End notes the final record of a run. requeue is nil unless the run has snoozed. The note is written and synced in the
// background.
func (f *File) End(record *journal.RunRecord, requeue *queue.Requeue) {
	f.add(note{Kind: ended, Run: record.Run.ID, Record: record, Requeue: requeue})
}

// Forget drops a run whose end the store has, or whose work has not begun after all. It does not wait.
func (f *File) Forget(run identity.UUID) { f.add(note{Kind: forgotten, Run: run}) }

// LeaveResults replaces the large results and arguments that the history lacks. It waits until they would outlast a power
// cut, or ctx is done, and reports whether they would. The disk may keep earlier ones if there are none now.
func (f *File) LeaveResults(ctx context.Context, results []*queue.Content) bool {
	if f == nil {
		return false
	}
	f.mu.Lock()
	if len(results) > 0 {
		f.lastResults++
	}
	f.results = results
	f.mu.Unlock()
	chans.Signal(f.mustWrite)
	_ = f.await(ctx, nil, func() bool { return f.hasResults() || f.failure != nil }) // Close tries again.
	return !f.lacksResults()
}

// hasResults reports whether the disk has the current results. f.mu is held.
func (f *File) hasResults() bool { return len(f.results) == 0 || f.keptResults == f.lastResults }

func (f *File) lacksResults() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.hasResults()
}

// add queues n, a note of a run's state for crash recovery, for writing without waiting. It replaces the run's earlier
// note; the kind forgotten only removes that. A nil File notes nothing.
//
// A note must outlast a power cut if it carries the run's record, which the registrars may lack. It
// is then also scheduled for a sync. Any other note means that the registrars have stored the run or that it never
// began, so its pending sync is dropped.
func (f *File) add(n note) {
	if f == nil {
		return
	}
	frame := frameOf(&n)
	f.mu.Lock()
	defer f.mu.Unlock()
	// frames keeps each run's latest note in case the file must be rewritten. pending is what the next write appends.
	f.size -= len(f.frames[n.Run])
	if n.Kind == forgotten {
		delete(f.frames, n.Run)
	} else {
		f.frames[n.Run] = frame
		f.size += len(frame)
	}
	f.pending = append(f.pending, frame...)
	// Notes are numbered from 1. A sync must reach the highest number that needs one; the map has that number by run.
	f.lastAdded++
	if n.Record != nil {
		f.lastToSync = f.lastAdded
		f.syncDue[n.Run] = f.lastAdded
	} else {
		delete(f.syncDue, n.Run)
		if f.isGathering {
			return
		}
	}
	chans.Signal(f.mustWrite)
}

// Gather calls add, and lets the notes that need no sync wait until that returns, so that they share one write. add must
// be brief. One goroutine at a time may gather.
func (f *File) Gather(add func()) {
	f.setGathering(true)
	defer f.setGathering(false)
	add()
}

func (f *File) setGathering(isGathering bool) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isGathering = isGathering
	if !isGathering && len(f.pending) > 0 {
		chans.Signal(f.mustWrite)
	}
}

// Size returns how many bytes it takes to record the latest state of the runs that would need recovery after a crash. A
// nil File is empty.
func (f *File) Size() int {
	if f == nil {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.size
}

// AwaitWrite waits until the notes added so far, which record the start and end of runs, would outlast a crash of this
// process. After a failed write, it is enough that the file is marked as incomplete, because recovery then does not
// take a missing note for a run that never began. The error is the cause of ctx, or [ErrSlow] after timeout. A nil File has
// nothing to wait for.
func (f *File) AwaitWrite(ctx context.Context, timeout time.Duration) error {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	taken, written := f.lastAdded, f.written
	f.mu.Unlock()
	if written >= taken {
		return nil
	}
	// Each run waits here, and a ctx with a deadline would cost it several times as much.
	return f.await(ctx, time.After(timeout), func() bool { return f.written >= taken })
}

// ErrSlow says that the disk has not taken a write in time.
var ErrSlow = errors.New("the notes are not written in time")

// AwaitSync waits until the run records added so far would outlast a power cut. It is best effort: if the disk fails,
// which the File logs itself, it stops waiting and returns nil. Only the end of ctx is an error. A nil File has nothing
// to wait for.
func (f *File) AwaitSync(ctx context.Context) error {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	wanted := f.lastToSync
	// This tells the background goroutine not to put the sync off.
	f.lastAwaited = wanted
	f.mu.Unlock()
	return f.await(ctx, nil, func() bool { return f.synced >= wanted || f.failure != nil })
}

// await waits for isDone, which is called with f.mu held. expired may be nil.
func (f *File) await(ctx context.Context, expired <-chan time.Time, isDone func() bool) error {
	for {
		f.mu.Lock()
		if isDone() {
			f.mu.Unlock()
			return nil
		}
		// The first waiter creates the channel, and the next write, sync or failure closes it.
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		changed := f.changed
		f.mu.Unlock()
		select {
		case <-changed:
		case <-expired:
			return ErrSlow
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// updateAndWake calls apply with f.mu held, and wakes all who wait.
func (f *File) updateAndWake(apply func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	apply()
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// A Parting says what an instance leaves to its successor.
type Parting uint8

// The partings.
const (
	Unfinished Parting = iota // Some of its work may go on.
	Stopped                   // All of its work has ended, but the store may not know that.
	Settled                   // It leaves nothing, so its file is removed.
)

// Close stops the background writes, and unlocks the file. It is called once, and does nothing on a nil File. An error
// says that the file may lack some of its notes, which record the start and end of runs for crash recovery.
//
// If p is Settled, nothing is left to recover, so the file is removed. Otherwise Close writes and syncs the remaining
// notes for the node's next start, and rewrites the file if that fails.
func (f *File) Close(p Parting) error {
	if f == nil {
		return nil
	}
	f.stop()
	f.wg.Wait()
	if p == Settled && len(f.results) > 0 {
		p = Stopped
	}
	// The error does not matter: by then the file is synced or removed, or it never existed.
	defer func() { _ = f.disk.Close() }()
	if f.dir.cfg.IsDefault {
		// The last node removes a default directory. That fails harmlessly while it has files.
		defer func() { _ = os.Remove(f.dir.cfg.Path) }()
	}
	// The file could never be created, so there is nothing to remove.
	if p == Settled && f.disk == nil {
		return nil
	}
	if p == Settled {
		return remove(f.path)
	}
	if p == Stopped {
		// This note tells the next start that all work has ended, though its results may not have been reported.
		f.add(note{Kind: stopped})
	}
	f.write()
	f.sync()
	if f.failed() != nil || f.lacksResults() {
		f.rewrite()
	}
	if f.lacksResults() {
		return errors.Join(f.failed(), fmt.Errorf("cannot write large results to %s, so the steps that wait for them may fail; check the disk", f.path))
	}
	return f.failed()
}
