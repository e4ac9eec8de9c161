package store

import (
	"cmp"
	"context"
	"time"

	"github.com/tandem-actors/tandem/internal/base/chans"
)

// maintenance says what the writer has to do besides writing the queue.
type maintenance struct {
	file       *file // To which the rest applies.
	expireAt   time.Time
	scrubAt    time.Time // When the next step of scrub is due.
	scrub      scrub
	review     review
	endSalvage func() // Nil without a salvage into file.
}

// stop ends the salvage, and waits for that.
func (c *maintenance) stop() {
	if c.endSalvage != nil {
		c.endSalvage()
	}
}

// hasAside reports whether the file has entries that were set aside for steps.
func (c *maintenance) hasAside() bool {
	if c.file == nil {
		return false
	}
	c.file.mu.Lock()
	defer c.file.mu.Unlock()
	return len(c.file.needed) > 0
}

// await waits until a task is due, wake is signaled, or ctx is done.
func (c *maintenance) await(ctx context.Context, wake <-chan struct{}) {
	pause := min(time.Until(c.expireAt), time.Until(c.scrubAt))
	if c.hasAside() {
		pause = min(pause, time.Until(c.review.dueAt))
	}
	select {
	case <-time.After(pause):
	case <-wake:
	case <-ctx.Done():
	}
}

// stepMaintenance does one bounded step of each task that is due: checking the history file f, recounting the runs of
// batches, expiry and eviction. A new file restarts the schedule in c. failure is the result of the preceding write;
// after one, only tasks that free space run. It reports whether more is due at once, and returns failure or its own
// error.
func (s *Store) stepMaintenance(ctx context.Context, f *file, c *maintenance, failure error) (isBusy bool, err error) {
	now := time.Now()
	if c.file != f {
		c.stop()
		*c = maintenance{file: f, expireAt: now, scrubAt: now}
		f.countNeeded()
		if f.snapshot().IsSalvaging {
			// The file replaces a damaged one, whose readable entries are now copied. Record the new file's write
			// result first, or the salvage would see the old file's failure and pause.
			s.recordWriteResult(failure)
			c.endSalvage = s.startSalvage(ctx, f)
		}
	}
	if !now.Before(c.scrubAt) && failure == nil {
		isBusy, failure = c.stepScrub(f)
	}
	// The counts must be rebuilt if the file lacks them. Runs with ids below Tallied are counted, so maxID
	// means done. The signal brings the writer back for the next step.
	if !isBusy && failure == nil && f.snapshot().Tallied != maxID {
		failure = f.update((*txn).tallyMore)
		chans.Signal(s.wake)
	}
	// On a full disk, a review gives up all that was set aside, which may be what the failed write needs.
	mayReview := failure == nil || f.fullDiskLimit.Load() > 0
	if mayReview && c.hasAside() && !now.Before(c.review.dueAt) {
		more, err := c.review.step(f)
		isBusy, failure = isBusy || more, cmp.Or(failure, err)
		f.countNeeded()
	}
	// Removing comes also after a failure, because it makes room on a full disk.
	isExpiryDue, isFailing := !now.Before(c.expireAt), failure != nil
	if isExpiryDue || isFailing {
		var more bool
		more, err = f.shrink(func(t *txn, b *budget) error {
			if err := t.expire(s.cfg.Age, b); err != nil || !t.state.IsUncounted || !isFailing {
				return err
			}
			// Writes fail, and the file still lacks the index that expiry needs, so remove entries
			// without it. Unexpired ones may go only if the disk stays full (fullDiskLimit is set) and the file exceeds
			// minCeiling. A smaller file is not what fills the disk.
			return t.relieve(f.fullDiskLimit.Load() > 0 && f.used(t) > capacity(minCeiling), b)
		})
		isBusy = isBusy || more
		if !isFailing && !more && err == nil {
			c.expireAt = now.Add(expireEvery)
			// Do the other periodic chores, such as checking whether a full disk has room again.
			err = s.afterExpiry(f)
		}
	}
	// The first error is the one to report.
	if !isFailing {
		failure = err
	}
	// If the disk stays full, this lowers the size limit for the eviction below.
	f.noteFailure(failure)
	// Eviction waits until expiry is done, which may free enough. A failing write cannot wait.
	if !isBusy || failure != nil {
		var hasEvicted bool
		hasEvicted, err = s.evict(f)
		// The file has free pages but no adjacent ones, which a large write needs. Removing the arguments, results and
		// output of old runs provides them.
		if !hasEvicted && f.isFragmented(failure) {
			hasEvicted, err = f.removeBodies()
		}
		if hasEvicted {
			f.countNeeded()
		}
		isBusy = isBusy || hasEvicted
	}
	return isBusy, cmp.Or(failure, err)
}

// stepScrub does one step of the scrub, the periodic pass that checks the file and repairs its indexes, and schedules
// the next. It reports whether that is due at once.
func (c *maintenance) stepScrub(f *file) (isBusy bool, err error) {
	// If the file lacks the index of how much each owner stores, the scrub builds it. That must not take the last free
	// pages of a full disk, because nothing could be removed afterwards.
	if err := f.roomToCount(); err != nil {
		return false, err
	}
	isOver, err := c.scrub.step(f)
	switch {
	case err != nil:
		return false, err
	case isOver:
		c.scrubAt = time.Now().Add(scrubEvery)
	// The size limit cannot be applied until this pass has indexed all entries, so do not pause.
	case f.snapshot().IsUncounted:
		return true, nil
	default:
		c.scrubAt = time.Now().Add(scrubPause)
	}
	return false, nil
}

// afterExpiry runs once a minute, after expiry. If a full disk lowered the file's size limit and has room again, it
// restores the limit. It also removes entries that have long been damaged.
func (s *Store) afterExpiry(f *file) error {
	if f.fullDiskLimit.Load() > 0 && f.probeGrowth() == nil {
		f.fullDiskLimit.Store(0)
	}
	// The reserve is filler that is freed when the disk is full. If there is no room for it, entries may still fit.
	_ = f.keepReserve()
	// Drop the mapped pages from resident memory, or the process would seem to grow to the size of the file.
	f.release()
	return s.giveUp(f)
}

// evict removes the records of failed calls to actors if they exceed their own allowance, a fixed fraction of the size
// limit, or else other entries if the file is too large. It reports whether it has done so. It removes a little more
// than necessary, so that not every write causes an eviction. Nothing is evicted until the usage of all owners is
// counted.
func (s *Store) evict(f *file) (hasEvicted bool, err error) {
	st := f.snapshot()
	var calls int64
	// st.Bytes has the size of each class of entries. Failed calls are in the class routine, along with the events of
	// normal ends, so there are none if that is empty.
	if st.Bytes[routine] > 0 {
		calls = f.callBytes()
	}
	share := CallShare(s.limit(f))
	size, isOfCalls := calls-share+share/16, calls > share
	// Calls do not count toward the limit of the others. They are subtracted twice from the used size, because their
	// pages may be half empty. Excess returns how much to remove. It gets the limit, the used bytes, the removable
	// bytes (the classes below keyed, which holds idempotency keys), and the bytes of the events of normal ends, which
	// may always go.
	if !isOfCalls {
		size = Excess(s.limit(f), f.space().used-2*calls, bytesBelowClass(st.Bytes, keyed)-calls, st.Bytes[routine]-calls)
	}
	// IsUncounted says that the owners' usage still lacks some entries.
	if size <= 0 || st.IsUncounted {
		return false, nil
	}
	var removed int
	_, err = f.shrink(func(t *txn, b *budget) error {
		// b limits the work of one transaction. Each removal lowers b.entries by one.
		before := b.entries
		err := t.evict(size, isOfCalls, b)
		removed = before - b.entries
		return err
	})
	if err == nil && isOfCalls {
		s.evictedCalls.Add(uint64(removed))
	}
	return err == nil, err
}
