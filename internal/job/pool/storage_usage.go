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
	storage *storage
	own     int64
	gone    int64 // storage.removed when the job began.
	peak    int64 // The most that all jobs have had while this one was storing.

	need   int64         // The size of the files that the archive has announced.
	failed *storageError // Set when the disk has refused one of them.
}

// use begins to count. The caller calls end when it has removed the files.
func (s *storage) use() *usage { return &usage{storage: s, gone: s.removed.Load()} }

// add counts n more bytes as stored by the job, unless it has failed and only skips input. It also updates peak, the
// most that all jobs stored together, which estimates the room on the disk. While failed jobs remove their files, their
// bytes are left out, and the total at their failure is a lower bound.
func (u *usage) add(n int) {
	if u.failed != nil {
		return
	}
	s := u.storage
	u.own += int64(n)
	leaving := s.leaving.Load()
	u.peak = max(u.peak, s.arrived.Add(int64(n))-s.removed.Load()-leaving)
	if leaving > 0 {
		u.peak = max(u.peak, s.room.Load())
	}
}

// end records that the job's files are removed. If the job hit a disk error, its bytes no longer count as awaiting
// removal.
func (u *usage) end() {
	u.storage.removed.Add(u.own)
	if u.failed != nil {
		u.storage.leaving.Add(-u.own)
	}
}

// isShared reports whether the files of other jobs may have taken room that this one lacks.
func (u *usage) isShared() bool {
	others := u.storage.arrived.Load() - u.gone - u.own // At most so many were on the disk at any time since.
	return others > u.own/inUseShare
}

// failure returns the error of the job, whose files could not be stored because of cause.
func (u *usage) failure(cause error, isEarly bool) *storageError {
	lacksRoom := errors.Is(cause, syscall.ENOSPC) || errors.Is(cause, syscall.EDQUOT) // Other jobs cause no other error.
	return &storageError{cause: cause, dir: os.TempDir(), isEarly: isEarly, isInUse: lacksRoom && u.isShared()}
}

// unpack stores the archive from r in root. If the disk is to blame, the error is a *storageError.
func (u *usage) unpack(ctx context.Context, root *os.Root, r io.Reader, maxSize int64) (archive.Unpacked, error) {
	counted := readerFunc(func(p []byte) (int, error) {
		n, err := r.Read(p)
		u.add(n)
		return n, err
	})
	all, err := u.storage.unpack(ctx, root, counted, maxSize, func(e *archive.Entry, write func(*archive.Entry) error) error {
		return u.store(root, e, write)
	})
	switch {
	case ctx.Err() != nil && u.failed != nil:
		return nil, context.Cause(ctx)
	case u.failed != nil:
		return nil, u.failed
	case ctx.Err() == nil && isDiskError(err):
		return nil, u.failure(err, false)
	}
	return all, err
}

// store writes e. If the disk is full and other jobs have files there, the job may fit later, unless it needs more than
// all of them have had together. To learn that, store skips further entries until it is certain.
func (u *usage) store(root *os.Root, e *archive.Entry, write func(*archive.Entry) error) error {
	if e.Mode.IsRegular() {
		u.need += e.Size
	}
	if u.failed == nil {
		u.add(blockSize)
		err := write(e)
		if !isDiskError(err) {
			return err
		}
		u.add(0) // Other jobs may have written meanwhile.
		u.failed = u.failure(err, false)
		u.storage.room.Store(u.peak)
		u.storage.leaving.Add(u.own)
		// The others need not wait for the room. What stays is removed with the directory.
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
