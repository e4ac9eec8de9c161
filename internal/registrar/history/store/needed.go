package store

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// This file spares what open steps need (S26). When the size limit meets such an entry, it is set aside: one slot of the
// class pinned replaces its others, and keeps its stamp. A review later gives it back to the limits, as a new entry.

const (
	reviewEvery = 2 * time.Second
	// pauseRatio is how many times longer than a search for needs, or a review, the pause after it is. Both hold up writes.
	pauseRatio = 30
)

// A needsCache has the needs of the steps in a file. It belongs to the writer.
type needsCache struct {
	needs *Needs
	until time.Time
}

// isNeeded reports whether an open step needs e. With very many steps, a new one counts only after some seconds. On a
// full disk nothing is needed, because all other work would otherwise stop for the sake of some steps.
func (t *txn) isNeeded(e *item) bool {
	if t.isDiskFull {
		return false
	}
	if t.needs == nil {
		c := t.cachedNeeds
		if begun := time.Now(); !begun.Before(c.until) {
			c.needs = t.findNeeds()
			c.until = time.Now().Add(pauseRatio * time.Since(begun))
		}
		t.needs = c.needs
	}
	return e.stamp != neverAges && t.needs.Has(e.Entry)
}

func (t *txn) findNeeds() *Needs {
	needs := NewNeeds()
	for ids := t.idsOf(byStep, identity.UUID{}, maxID); len(ids) > 0; ids = t.idsOf(byStep, successor(ids[len(ids)-1]), maxID) {
		for _, id := range ids {
			if e := t.get(id, headOnly); e != nil && e.IsStep() {
				needs.Add(e)
			}
		}
		if len(ids) < idsPerPage {
			break
		}
	}
	_ = needs.Follow(func(ids []identity.UUID) (found []*Entry, _ error) { // This function cannot fail.
		for _, id := range ids {
			found = append(found, t.get(id, headOnly))
		}
		return found, nil
	})
	return needs
}

// isAside reports whether s is the slot of an entry that was set aside.
func (s slot) isAside() bool { return s.class == pinned && s.stamp != neverAges }

// spare keeps the needed entry e from the limits. If it is too old, it becomes half as old, so that copies and backups
// take it, too. Otherwise it is set aside.
func (t *txn) spare(e *item) error {
	id := e.ID()
	if e.stamp < t.state.Expired {
		whole := t.load(id, withBody)
		return t.replace(whole, &item{Entry: whole.Entry, stamp: (t.state.Expired + t.state.Clock.Now) / 2})
	}
	size := overhead + len(t.Bucket(bucketEntries).Get(id[:])) + len(t.Bucket(bucketBodies).Get(id[:]))
	return cmp.Or(t.removeFromUsage(e), t.setSlot(slot{e.owner(), pinned, e.stamp, id}, size))
}

// giveBack leaves e, which was set aside in s, to the limits again. It gets a new stamp, because it would otherwise be the
// first to go, before anybody could retry a step that has failed. But that must not revive an idempotency key, and a full
// disk has no room to write e again.
func (t *txn) giveBack(s slot, e *item) error {
	hasSpentKey := e.HasKey() && !t.state.holdsKey(e.stamp)
	if hasSpentKey || t.isDiskFull {
		return cmp.Or(t.setSlot(s, 0), t.addToUsage(e))
	}
	whole := t.load(s.id, withBody)
	return t.replace(whole, &item{Entry: whole.Entry, stamp: max(e.stamp, t.state.Clock.Now)})
}

// nextAside returns the first slot of an entry that was set aside, from the key from on.
func (t *txn) nextAside(from []byte) (slot, bool) {
	for c := t.Bucket(bucketSlots).Cursor(); ; {
		k, _ := c.Seek(from)
		if k == nil {
			return slot{}, false
		}
		switch s := slotOf(k); {
		case s.isAside():
			return s, true
		case s.class < pinned:
			from = slot{owner: s.owner, class: pinned}.key()
		default: // Go on with the next owner.
			from = append(s.owner[:], byte(classes))
		}
	}
}

// review looks at the entries that were set aside, from the key from on, until b is spent. It returns the key at which to
// go on, or nil at the end.
func (t *txn) review(from []byte, b *budget) (next []byte, err error) {
	err = errUnchanged
	for s, ok := t.nextAside(from); ok; s, ok = t.nextAside(from) {
		if b.isSpent() {
			return bytes.Clone(from), err
		}
		from = append(s.key(), 0)
		read := t.bytesRead
		e, failure := t.occupant(s)
		switch {
		case e == nil:
			err = failure
		case !t.isNeeded(e):
			err = t.giveBack(s, e)
		case e.stamp < t.state.Expired:
			err = t.spare(e)
		}
		b.spend(int64(t.bytesRead - read))
		if err != nil && !errors.Is(err, errUnchanged) {
			return nil, err
		}
	}
	return nil, err
}

// A review is the progress of the writer through the entries that were set aside.
type review struct {
	dueAt time.Time
	next  []byte // The key at which it goes on, or nil.
	took  time.Duration
}

// step does a step of the review of f, and reports whether another is due at once.
func (r *review) step(f *file) (isBusy bool, err error) {
	begun := time.Now()
	var next []byte
	_, err = f.shrink(func(t *txn, b *budget) (err error) {
		next, err = t.review(r.next, b)
		return err
	})
	if err != nil {
		return false, err
	}
	r.next, r.took = next, r.took+time.Since(begun)
	if next == nil {
		*r = review{dueAt: time.Now().Add(max(reviewEvery, pauseRatio*r.took))}
	}
	return next != nil, nil
}

// countNeeded updates what [Store.Needed] returns.
func (f *file) countNeeded() {
	needed := make(NeededBytes)
	err := f.read(func(t *txn) {
		for _, u := range t.usages() {
			if u.aside > 0 {
				needed[u.owner] = u.aside
			}
		}
	})
	if err == nil { // The next write reports the failure.
		f.mu.Lock()
		defer f.mu.Unlock()
		f.needed = needed
	}
}

// Needed returns how many bytes the size limit has spared for open steps. The caller must not change the result.
func (s *Store) Needed() NeededBytes {
	f := s.file.Load()
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.needed
}
