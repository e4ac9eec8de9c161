package pool

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"

	"github.com/tandem-actors/tandem/internal/job/archive"
)

const (
	// inUseShare says when other jobs may be why files do not fit: if they have one part in that many of the bytes.
	inUseShare = 16
	// blockSize is how many bytes of a disk an entry is taken to need beside its content.
	blockSize = 4096
)

// A usage counts the bytes that one job stores. It belongs to the goroutine of that job.
type usage struct {
	storage        *storage
	ownBytes       int64
	removedAtStart int64 // storage.removed when the job began.
	peak           int64 // The most that all jobs have had while this one was storing.

	need   int64         // The size of the files that the archive has announced.
	failed *storageError // Set when the disk has refused one of them.
}

// newUsage begins to count. The caller calls end when it has removed the files.
func (s *storage) newUsage() *usage { return &usage{storage: s, removedAtStart: s.removed.Load()} }

// add counts n more bytes as stored by the job, unless it has failed and only skips input. It also updates peak, the
// most that all jobs stored together, which estimates the room on the disk. Jobs that met a full disk remove their
// files, so their bytes are left out. The disk did hold bytesWhenFull when they failed, so meanwhile peak is at least
// that.
func (u *usage) add(n int) {
	if u.failed != nil {
		return
	}
	s := u.storage
	u.ownBytes += int64(n)
	leaving := s.bytesBeingRemoved.Load()
	u.peak = max(u.peak, s.arrived.Add(int64(n))-s.removed.Load()-leaving)
	if leaving > 0 {
		u.peak = max(u.peak, s.bytesWhenFull.Load())
	}
}

// end records that the job's files are removed. If the job hit a disk error, its bytes no longer count as awaiting
// removal.
func (u *usage) end() {
	u.storage.removed.Add(u.ownBytes)
	if u.failed != nil {
		u.storage.bytesBeingRemoved.Add(-u.ownBytes)
	}
}

// isShared reports whether the files of other jobs may have taken room that this one lacks.
func (u *usage) isShared() bool {
	others := u.storage.arrived.Load() - u.removedAtStart - u.ownBytes // At most so many were on the disk at any time since.
	return others > u.ownBytes/inUseShare
}

// failure returns the error of a job whose files could not be stored because of cause. isEarly says that its caller has
// sent nothing yet.
func (u *usage) failure(cause error, isEarly bool) *storageError {
	// Only a lack of room can be the fault of other jobs.
	lacksRoom := errors.Is(cause, syscall.ENOSPC) || errors.Is(cause, syscall.EDQUOT)
	return &storageError{cause: cause, dir: os.TempDir(), isEarly: isEarly, isInUse: lacksRoom && u.isShared()}
}

// unpack stores the archive from r in root, and counts its bytes as the job's use of the disk. If the disk is to blame,
// the error is a *storageError, unless the job was canceled.
func (u *usage) unpack(ctx context.Context, root *os.Root, r io.Reader, maxSize int64) (archive.Unpacked, error) {
	counted := readerFunc(func(p []byte) (int, error) {
		n, err := r.Read(p)
		u.add(n)
		return n, err
	})
	all, err := u.storage.unpack(ctx, root, counted, maxSize, func(e *archive.Entry, write func(*archive.Entry) error) error {
		return u.store(root, e, write)
	})
	// u.failed is set if the disk refused an entry. err may then still be nil, because the later entries were skipped.
	switch {
	case ctx.Err() != nil && u.failed != nil:
		return nil, context.Cause(ctx)
	case u.failed != nil:
		return nil, u.failed
	case ctx.Err() == nil && isDiskError(err):
		// The job has consumed input, so false keeps the error from telling its caller to just try another pool.
		return nil, u.failure(err, false)
	}
	return all, err
}

// store writes the archive entry e by calling write. After a disk error, it removes the job's files and writes no more.
//
// If other jobs took the room (isInUse), a retry may succeed, unless this job needs more than all jobs ever stored
// together (peak). To find out, store returns nil for further entries and only adds up their sizes, while u.failed
// keeps the error for the end of the archive. It returns the disk error as soon as a retry is known to be useless.
func (u *usage) store(root *os.Root, e *archive.Entry, write func(*archive.Entry) error) error {
	if e.Mode.IsRegular() {
		u.need += e.Size
	}
	if u.failed == nil {
		// An entry takes about one block besides its content.
		u.add(blockSize)
		err := write(e)
		if !isDiskError(err) {
			return err
		}
		// Adding nothing updates peak, because other jobs may have written meanwhile.
		u.add(0)
		// The job has consumed input, so false keeps the error from telling its caller to just try another pool.
		u.failed = u.failure(err, false)
		// Tell the other jobs how much the disk held, and how much of that is about to be removed.
		u.storage.bytesWhenFull.Store(u.peak)
		u.storage.bytesBeingRemoved.Add(u.ownBytes)
		// Free the room for the other jobs now. Whatever stays is removed with the directory.
		entries, _ := fs.ReadDir(root.FS(), ".")
		for _, entry := range entries {
			_ = root.RemoveAll(entry.Name())
		}
	}
	if u.failed.isInUse = u.failed.isInUse && u.need <= u.peak; !u.failed.isInUse {
		return u.failed
	}
	return nil
}
