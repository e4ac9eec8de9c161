package store

import (
	"cmp"
	"context"
	"time"
)

// chores says what the writer has to do besides writing the queue.
type chores struct {
	file       *file // To which the rest applies.
	isExpiring bool
	isSweeping bool // The next step of sweep is due.
	sweep      sweep
	endSalvage func() // Stops the salvage into file, if there is one, and waits for its end.

	expiry    *time.Ticker
	sweepNext *time.Timer
}

func newChores() *chores {
	return &chores{endSalvage: func() {}, expiry: time.NewTicker(expireEvery), sweepNext: time.NewTimer(sweepEvery)}
}

func (c *chores) stop() {
	c.endSalvage()
	c.expiry.Stop()
	c.sweepNext.Stop()
}

// await waits until a chore is due, wake is signaled, or ctx is done.
func (c *chores) await(ctx context.Context, wake <-chan struct{}) {
	select {
	case <-c.expiry.C:
		c.isExpiring = true
	case <-c.sweepNext.C:
		c.isSweeping = true
	case <-wake:
	case <-ctx.Done():
	}
}

// poll notes the chores that have become due.
func (c *chores) poll() {
	select {
	case <-c.expiry.C:
		c.isExpiring = true
	case <-c.sweepNext.C:
		c.isSweeping = true
	default:
	}
}

// tidy does one step of each chore that is due, and reports whether it has more to do at once. failure is the result of
// writing the queue; tidy returns that or its own.
func (s *Store) tidy(ctx context.Context, f *file, c *chores, failure error) (isBusy bool, err error) {
	c.poll()
	if c.file != f {
		c.file = f
		c.isExpiring = true
		c.isSweeping = true
		c.sweep = sweep{}
		c.endSalvage()
		if f.snapshot().IsSalvaging {
			c.endSalvage = s.startSalvage(ctx, f)
		}
	}
	if c.isSweeping && failure == nil {
		isBusy, failure = c.stepSweep(f)
	}
	if !isBusy && failure == nil && f.snapshot().Tallied != newest {
		failure = f.update((*txn).tallyMore)
		signal(s.wake)
	}
	// Removing comes also after a failure, because it makes room on a full disk.
	isTick, isFailing := c.isExpiring, failure != nil
	if isTick || isFailing {
		c.isExpiring, err = f.shrink(func(t *txn, b *budget) error {
			if err := t.expire(s.cfg.Age, b); err != nil || !t.state.IsUncounted || !isFailing {
				return err
			}
			return t.relieve(f.ceiling.Load() > 0 && f.used(t) > capacity(minCeiling), b)
		})
		isBusy, c.isExpiring = isBusy || c.isExpiring, c.isExpiring || err != nil
	}
	if isTick && !isFailing && !c.isExpiring {
		err = s.maintain(f)
	}
	if !isFailing {
		failure = err
	}
	f.noteFailure(failure)
	if !isBusy || failure != nil { // What is old goes before what is not.
		var isLarge bool
		isLarge, err = s.evict(f)
		if !isLarge && f.isFragmented(failure) {
			isLarge, err = f.removeBodies()
		}
		isBusy = isBusy || isLarge
	}
	return isBusy, cmp.Or(failure, err)
}

// stepSweep does a step of the sweep, and reports whether the next one is due at once.
func (c *chores) stepSweep(f *file) (isBusy bool, err error) {
	if err := f.roomToCount(); err != nil {
		return false, err
	}
	isOver, err := c.sweep.step(f)
	switch {
	case err != nil:
		return false, err
	case isOver:
		c.sweepNext.Reset(sweepEvery)
	case f.snapshot().IsUncounted: // The limit on the size waits for this.
		return true, nil
	default:
		c.sweepNext.Reset(sweepPause)
	}
	c.isSweeping = false
	return false, nil
}

// maintain does what is due once a minute, after expiry.
func (s *Store) maintain(f *file) error {
	if f.ceiling.Load() > 0 && f.probe() == nil {
		f.ceiling.Store(0)
	}
	_ = f.keepReserve() // If there is no room for it, entries may still fit.
	s.missing.forgetPresent(f)
	f.release()
	return s.giveUp(f)
}

// evict removes entries if the file is too large, and reports whether it has done so.
func (s *Store) evict(f *file) (hasEvicted bool, err error) {
	var size int64
	f.view(func(t *txn) {
		size = 0
		if t.Tx != nil && !t.state.IsUncounted {
			size = excess(s.limit(f), f.used(t), t.state.Bytes)
		}
	})
	if size <= 0 {
		return false, nil
	}
	_, err = f.shrink(func(t *txn, b *budget) error { return t.evict(size, b) })
	return err == nil, err
}
