package pool

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/internal/job/archive"
	"github.com/tandem-actors/tandem/internal/job/pool/scheduler"
)

const (
	// probeSize is how many bytes a failing pool writes, every probeInterval, to learn whether its disk has room again.
	probeSize     = 1 << 20
	probeInterval = 2 * time.Second
	// forgetFailure is how long a pool that has room for the probe counts as failing after the latest job that did not
	// fit. It is below the minute after which the alert fires, so that a few oversized jobs wake nobody.
	forgetFailure = 45 * time.Second
)

// storage is what a pool knows about the disk for the files of its jobs.
type storage struct {
	unpack func(ctx context.Context, root *os.Root, r io.Reader, maxSize int64, gate archive.Gate) (archive.Unpacked, error) // Tests replace it, and probe.
	probe  func() error

	// These count bytes of archives: all that have arrived, and those of them whose files are removed.
	arrived, removed atomic.Int64
	// While jobs that have met a full disk remove their files, bytesWhenFull is how many bytes all jobs had then,
	// and bytesBeingRemoved is how many of them are theirs.
	bytesWhenFull, bytesBeingRemoved atomic.Int64
	removals                         atomic.Int32 // See [Pool.removeLater].

	// The pool's mu guards what follows.
	failure   *storageError // The latest one.
	failedAt  time.Time
	isWatched bool // watchStorage runs.
	isFull    bool // Its latest probe has failed, and not because of the files of jobs.
}

// checkRoom returns an error if root has no room for even one byte.
func checkRoom(root *os.Root) error {
	const name = "probe"
	err := root.WriteFile(name, []byte{1}, 0o600)
	failure := root.Remove(name)
	if err == nil {
		return failure
	}
	return err
}

// probeDisk writes probeSize bytes to the temporary directory. They are random, because a file system may compress.
func probeDisk() error {
	f, err := os.CreateTemp("", "tandem-probe-")
	if err != nil {
		return err
	}
	// Remove the file while it is open, so that a crash leaves nothing. Where that fails, remove it at the end.
	if os.Remove(f.Name()) != nil {
		defer os.Remove(f.Name()) //nolint:errcheck // Nothing else could be done.
	}
	_, err = io.CopyN(f, rand.Reader, probeSize)
	return errors.Join(err, f.Close())
}

// notStored fails j, whose files could not be stored, and tells the scheduler. The disk counts as full if the latest
// test write says so, or if not even one byte fitted and other jobs are not the cause. If the scheduler concludes that
// the pool cannot store files (NoStorage), a goroutine starts to watch for recovery.
func (p *Pool) notStored(w *proc, j *job, e *storageError) {
	// Log: The node could not store a job's files in `dir`, so the program did not start. The disk is full or broken,
	// or the job is too large for it.
	p.log.WarnContext(j.ctx, "files not stored", slog.String("program", w.cfg.commandLine()), slog.String("context", j.info.ID), slog.String("caller_id", j.info.CallerID),
		slog.String("dir", e.dir), slog.String("error", e.cause.Error()))
	j.fail(e)
	s := &p.storage
	p.mu.Lock()
	s.failure, s.failedAt = e, time.Now()
	// An early error comes from before the job sent any files. isInUse says that other jobs took the room.
	isFull := s.isFull || e.isEarly && !e.isInUse
	p.mu.Unlock()
	// w was to run the program for this job, and never started it.
	p.removeWorker(w, scheduler.Input{Event: scheduler.Unstored, IsFull: isFull})
	p.mu.Lock()
	defer p.mu.Unlock()
	if !s.isWatched && p.scheduler.Stats().NoStorage {
		s.isWatched = true
		p.wg.Go(func() { p.watchStorage(e) }) // Ends when the pool recovers or closes.
	}
}

// watchStorage probes the disk while the pool is failing because of e, so that it recovers even if no job comes. A
// successful probe ends the failure at once if the disk was full before. Otherwise the small probe does not prove that
// a job's files fit, so the failure lasts until no job has failed to store them for the duration forgetFailure.
func (p *Pool) watchStorage(e *storageError) {
	s, program := &p.storage, slog.String("program", p.config().commandLine())
	// Log: Three jobs in a row could not store their files, or the disk is full. Make room in `dir`, or set `$TMPDIR`
	// to another disk.
	p.log.Warn("pool cannot store files", program, slog.String("dir", e.dir), slog.String("error", e.why()))
	for {
		// The probe writes a small file. Its failure shows a full disk only if running jobs cannot have taken the room.
		// u tracks the bytes that they have on the disk meanwhile, and isShared reports that these may be the cause.
		u := s.newUsage()
		u.add(probeSize)
		err := s.probe()
		isFull := err != nil && !u.isShared()
		u.end()
		p.mu.Lock()
		if err == nil && (s.isFull || time.Since(s.failedAt) >= forgetFailure) {
			p.tellSchedulerLocked(scheduler.Input{Event: scheduler.Stored})
		}
		isFailing := p.scheduler.Stats().NoStorage
		// Once isWatched is false, the next failure of the pool starts a new watcher.
		s.isWatched, s.isFull = isFailing, isFailing && isFull
		p.mu.Unlock()
		if !isFailing {
			// Log: The pool no longer counts as failing.
			p.log.Info("pool can store files again", program)
			return
		}
		select {
		case <-time.After(probeInterval):
		case <-p.closing:
			return
		}
	}
}

// problem says why the pool is failing. The pool's mu is held.
func (s *storage) problem() string {
	return fmt.Sprintf("cannot store files in %s: %s", s.failure.dir, s.failure.why())
}
