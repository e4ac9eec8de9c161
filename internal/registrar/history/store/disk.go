package store

import (
	"errors"
	"os"
	"syscall"
	"time"

	bolterrors "go.etcd.io/bbolt/errors"
)

// bbolt needs free pages to remove something, because it never changes a page in place. So a file keeps a reserve,
// which it gives up when the disk is full. If the disk stays full, the size that the file has becomes its limit (S13).

const (
	fullGrace  = 10 * time.Second // How long the disk must be full before entries are removed for that reason.
	minCeiling = 4 << 20          // A smaller file is not the reason why a disk is full.
	minReserve = 256 << 10
	maxReserve = 3 << 20 // Enough to write the largest leaf again.
)

// A space has sizes of a file, in bytes.
type space struct{ size, used, reserve int64 }

// space measures f. The result is zero if it cannot be read.
func (f *file) space() (s space) {
	_ = f.read(func(t *txn) { s = space{t.Size(), f.used(t), t.reserve()} }) // The next write fails, too.
	return s
}

// isFull reports whether err says that the disk has no room.
func isFull(err error) bool {
	isDiskFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	isFileTooLarge := errors.Is(err, syscall.EFBIG) || errors.Is(err, bolterrors.ErrMaxSizeReached)
	return isDiskFull || isFileTooLarge
}

// lacksRoom reports whether a write has failed with err because the disk is full. bbolt passes on some errors as text
// only, so it may have to probe. A file that is known to be damaged fails for that reason instead.
func (f *file) lacksRoom(err error) bool {
	if err == nil || f.broken.Load() != nil {
		return false
	}
	return isFull(err) || isFull(f.probeGrowth())
}

// probeGrowth tests whether the file can grow, by writing zeros behind its last page. Only the goroutine that writes
// transactions calls it, so bbolt does not use that space meanwhile. It asks for twice the size of the largest
// transaction.
func (f *file) probeGrowth() error {
	end := f.space().size
	// The size is zero if the file cannot be read.
	if end == 0 {
		return os.ErrClosed
	}
	// Writing directly would bypass bbolt's own size limit, if one is set.
	if limit := int64(f.db.MaxSize); limit > 0 && end+2*maxBytes > limit {
		return bolterrors.ErrMaxSizeReached
	}
	zeros := make([]byte, 256<<10)
	for at := end; at < end+2*maxBytes; at += int64(len(zeros)) {
		if _, err := f.handle.WriteAt(zeros, at); err != nil {
			return err
		}
	}
	return f.handle.Sync()
}

// reserve returns how many bytes the reserve has.
func (t *txn) reserve() int64 { return int64(len(t.Bucket(bucketReserve).Get(bucketReserve))) }

// keepReserve grows the reserve to a quarter of the used size, up to maxReserve. The reserve is a value of zeros that
// is deleted when the disk is full, because bbolt needs free pages even to remove entries. Small files have none.
func (f *file) keepReserve() error {
	s := f.space()
	has, wants := s.reserve, min(s.used/4, maxReserve)
	// Each step rewrites the whole reserve, so it grows only when it can double or reach its maximum.
	isSmallStep := wants < 2*has && wants < maxReserve
	if wants < minReserve || wants <= has || isSmallStep {
		return nil
	}
	return f.update(func(t *txn) error { return t.Bucket(bucketReserve).Put(bucketReserve, make([]byte, wants)) })
}

// spendReserve deletes the reserve, a filler value whose pages let bbolt work on a full disk. Without a reserve,
// errUnchanged skips the commit, and the result is nil.
func (f *file) spendReserve() error {
	return f.update(func(t *txn) error {
		if t.reserve() == 0 {
			return errUnchanged
		}
		return t.Bucket(bucketReserve).Delete(bucketReserve)
	})
}

// shrink calls remove in a transaction, with a budget of entries and bytes. more says that the budget ran out, so there
// may be more to remove. Even removing needs free pages. So on a full disk, shrink deletes the filler value that holds
// spare pages in the file, and retries with fewer entries.
func (f *file) shrink(remove func(*txn, *budget) error) (more bool, err error) {
	// The number of entries falls to a quarter each time, which keeps the tries few. From five down, each number is
	// tried. The budget keeps a single transaction short.
	for n := maxWrites; n > 0; n = max(n/4, min(n-1, 5)) {
		b := budget{n, 4 * maxBytes}
		err = f.update(func(t *txn) error {
			t.cachedNeeds, t.isDiskFull = &f.needs, f.fullDiskLimit.Load() > 0
			return remove(t, &b)
		})
		if !f.lacksRoom(err) {
			return b.isSpent(), err
		}
		_ = f.spendReserve() // If even this fails, a smaller transaction may still fit.
	}
	return false, err
}

// noteFailure tracks for how long writes fail for lack of disk space; a success resets that. After fullGrace, the used
// size becomes the limit of the file, so that old entries make room for new ones. With such a limit in place, each
// further failure adjusts it at once.
func (f *file) noteFailure(err error) {
	if err == nil {
		f.fullSince = 0
		return
	}
	now := f.snapshot().Clock.Now
	if !f.lacksRoom(err) {
		return
	}
	switch {
	case f.fullSince == 0:
		f.fullSince = now
	case now.since(f.fullSince) >= fullGrace || f.fullDiskLimit.Load() > 0:
		// A file below minCeiling is not what fills the disk, so it need not shrink further.
		f.fullDiskLimit.Store(max(f.space().used, minCeiling))
	}
}

// isFragmented reports whether a write has failed with err although the file, which cannot grow, has many free pages.
// bbolt needs adjacent pages for a leaf of its B-tree, and a leaf may have four large bodies. A body has the arguments,
// result and output of a run.
func (f *file) isFragmented(err error) bool {
	// fullDiskLimit is zero unless the disk has been full for a while.
	if f.fullDiskLimit.Load() == 0 || !f.lacksRoom(err) {
		return false
	}
	s := f.space()
	// The remedy is to evict bodies, which needs a complete index of the bytes that each owner uses. maxBytes is the
	// size of the largest transaction.
	return !f.snapshot().IsUncounted && s.size-s.used > maxBytes
}

// removeBodies removes the oldest bodies (arguments, result and output) of runs that are over, and reports whether
// there were any. It removes many at once, because bbolt needs free pages to rewrite a B-tree leaf that loses only some
// of its values.
func (f *file) removeBodies() (hasRemoved bool, err error) {
	_, err = f.shrink(func(t *txn, b *budget) (err error) {
		// On a full disk, shrink rolls back and calls this function again.
		hasRemoved = false
		for _, u := range t.usages() {
			// Each u is one owner's usage, and the class output has the bodies of its finished runs.
			for u.bytes[output] > 0 && !b.isSpent() {
				hasRemoved = true
				if u, err = t.evictOne(u, b); err != nil {
					return err
				}
			}
		}
		if !hasRemoved {
			// This skips the commit, and is not returned as an error.
			return errUnchanged
		}
		return nil
	})
	return hasRemoved && err == nil, err
}
