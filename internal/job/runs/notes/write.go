package notes

import (
	"bufio"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/job/queue"
)

const (
	// slack is how many bytes of outdated notes a file may always have. It reserves twice that on its disk, so that the
	// runs at work can still be noted when that is full.
	slack = 2 << 20
	// syncPause is how long a note may wait for its sync, so that short runs share one, or need none.
	//
	// Limit (failures): Time before a node begins to sync the end of a run: none, or up to {} on a busy node. A
	// power cut before either the disk or the store has the end makes the run `lost`.
	syncPause   = 20 * time.Millisecond
	repairPause = time.Second // Between attempts to write a file anew.
	maxSpare    = 256 << 10   // The largest buffer that is used again.
)

// writeAll writes records as they come, until ctx is done. It replaces the file to drop outdated records, or to repair
// it after a failure. Syncing the appended records is left to syncAll.
func (f *File) writeAll(ctx context.Context) {
	var pause <-chan time.Time // Not nil after a rewrite has failed.
	for {
		if pause == nil && f.needsRewrite() && !f.rewrite() {
			pause = time.After(repairPause)
		}
		select {
		case <-f.mustWrite:
			f.write()
		case <-pause:
			pause = nil
		case <-ctx.Done():
			return
		}
	}
}

// needsRewrite reports whether the file lacks results, lacks notes after a failure, or consists mostly of outdated ones.
func (f *File) needsRewrite() bool {
	return f.failed() != nil || f.lacksResults() || f.length-f.head > 2*int64(f.Size())+slack
}

// write appends the pending notes, which record the starts and ends of runs, and wakes those who wait for them. If
// writing fails, it marks the file as incomplete, so that the node's next process does not take a missing note for a
// run that never began. If even that fails, the waiters stay blocked.
func (f *File) write() {
	f.mu.Lock()
	data, taken := f.pending, f.lastAdded
	f.pending, f.spare = f.spare, nil
	err := f.failure
	f.mu.Unlock()
	// After a failure, nothing is appended until the file is rewritten.
	if err == nil {
		_, err = f.dir.write(f.disk, data)
	}
	if cap(data) <= maxSpare {
		f.spare = data[:0]
	}
	if err == nil {
		f.length += int64(len(data))
	} else {
		f.fail(err)
		// One byte after the last whole write reads as a torn note, and needs no room on the disk. f.disk is nil if no
		// file could be created, so there is none to mark.
		if f.disk != nil && f.disk.Truncate(f.length+1) != nil {
			return
		}
	}
	f.updateAndWake(func() {
		f.written = taken
		// Some of the notes must also outlast a power cut.
		if f.lastToSync > f.synced {
			chans.Signal(f.mustSync)
		}
	})
}

// syncAll syncs records as they are written, until ctx is done.
func (f *File) syncAll(ctx context.Context) {
	for {
		select {
		case <-f.mustSync:
			f.sync()
			// Wait for as long as the next sync is not urgent, so that the records of a busy node share it. The loop
			// does not spin, because each call sleeps briefly.
			for f.canPutOffSync(ctx) {
			}
		case <-ctx.Done():
			return
		}
	}
}

// canPutOffSync sleeps briefly, and reports whether the next sync can wait further. The file has a record (note) of
// each run's result only until the registrars have stored it. On a busy node, that usually happens so soon that the
// note needs no sync. The result is false if a caller waits for a sync, or a note from before the pause still needs
// one. It is also false if no new notes arrived, so that an idle node stops polling.
func (f *File) canPutOffSync(ctx context.Context) bool {
	f.mu.Lock()
	earlier := f.lastAdded
	f.mu.Unlock()
	// Sleep for half of the allowed delay, because a note that arrives during one pause also waits for the next.
	if sleep.For(ctx, syncPause/2) != nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	isNeeded := f.lastAwaited > f.synced
	// Notes are numbered in order. A note needs no sync if it has had one, or if the file failed and will be rewritten.
	for run, number := range f.syncDue {
		if number <= f.synced || f.failure != nil {
			delete(f.syncDue, run)
		} else if number <= earlier {
			isNeeded = true
		}
	}
	return !isNeeded && f.lastAdded > earlier
}

// sync flushes the records written so far to disk, and wakes those who wait for that. A failure schedules a rewrite of
// the file.
func (f *File) sync() {
	f.mu.Lock()
	disk, written := f.disk, f.written
	f.mu.Unlock()
	// No file could be created yet.
	if disk == nil {
		return
	}
	switch err := f.dir.sync(disk); {
	case err == nil:
		f.updateAndWake(func() { f.synced = max(f.synced, written) })
	// A closed file is no failure: a rewrite replaced it with one that is already synced.
	case !errors.Is(err, fs.ErrClosed):
		f.fail(err)
		chans.Signal(f.mustWrite)
	}
}

// rewrite replaces the file with one that has only the current notes, which record the starts and ends of runs, and
// reports whether that worked. This both compacts the file and repairs it after a failure. Notes that arrive meanwhile
// stay pending.
func (f *File) rewrite() bool {
	f.mu.Lock()
	frames := slices.Collect(maps.Values(f.frames))
	// Notes are numbered in order. The new file includes the effect of those up to the number taken, so the first
	// covered bytes of f.pending no longer need to be written.
	taken, covered := f.lastAdded, len(f.pending)
	results, lastResults := f.results, f.lastResults
	f.mu.Unlock()
	disk, length, err := f.install(frames, results)
	if err != nil {
		// This loses notes only if there is no old file that stays in use.
		if f.disk == nil {
			f.fail(err)
		}
		return false
	}
	// The rename outlasts a power cut only once the directory is synced.
	err = f.dir.syncDir(f.dir.cfg.Path)
	if err != nil {
		f.fail(err)
	} else if f.failed() != nil {
		// Log: The state directory can be written again, and has all notes of the node's runs.
		f.dir.log.Info("runs are noted again", slog.String("file", f.path))
	}
	old := f.disk
	f.length, f.head = length, 0
	for _, r := range results {
		f.head += int64(len(r.Data))
	}
	f.updateAndWake(func() {
		f.keptResults = lastResults
		f.disk, f.failure = disk, err
		f.written, f.synced = taken, taken
		f.pending = f.pending[covered:]
	})
	_ = old.Close() // It is replaced, or nil.
	return err == nil
}

// install writes a header and frames, the encoded records of runs, to a temporary file, and renames that to f.path. The
// file is locked and synced first, so that other nodes never see it unlocked or incomplete. In a directory that the
// user chose, install also reserves room, so that running work can still be recorded when the disk is full.
func (f *File) install(frames [][]byte, results []*queue.Content) (disk *os.File, length int64, err error) {
	if err := os.MkdirAll(f.dir.cfg.Path, 0o700); err != nil {
		return nil, 0, err
	}
	disk, err = os.OpenFile(f.path+draftSuffix, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, 0, err
	}
	// The header records the machine, the boot, the file's identity and whether locking works. A reader needs these to
	// tell a crash from a copy of the file.
	here := f.dir.provenanceOf(disk, statedir.LockFile(disk) == nil)
	h := header{Author: f.author, Realm: f.dir.cfg.Realm, Cluster: f.dir.cfg.Cluster, Provenance: here, Results: results}
	first := [][]byte{[]byte(magic), frameOf(h)}
	w := bufio.NewWriter(disk)
	for _, frame := range slices.Concat(first, frames) {
		_, _ = w.Write(frame) // Flush returns the error.
		length += int64(len(frame))
	}
	if !f.dir.cfg.IsDefault {
		// Outdated records may always take slack bytes before the file is compacted. As much again is for new ones.
		reserve(disk, length+2*slack)
	}
	if err = errors.Join(w.Flush(), f.dir.sync(disk)); err == nil {
		err = os.Rename(disk.Name(), f.path)
	}
	if err != nil {
		return nil, 0, errors.Join(err, disk.Close(), os.Remove(disk.Name()))
	}
	return disk, length, nil
}

// fail records that the file cannot be written, so that it may lack the starts and ends of runs from now on. Only the
// first failure in a row is logged.
func (f *File) fail(err error) {
	if f.failed() == nil {
		// Log: The disk of the state directory is full or fails, so a crash would lose the ends that the store lacks. Make
		// room; the node tries again each second.
		f.dir.log.Warn("runs cannot be noted", slog.String("file", f.path), slog.Any("error", err))
	}
	f.updateAndWake(func() { f.failure = err })
}

// failed returns why the file must be written anew, or nil.
func (f *File) failed() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failure
}
