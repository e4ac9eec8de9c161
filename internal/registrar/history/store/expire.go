package store

import (
	"cmp"
	"slices"
	"time"
)

// KeyAge is how long a key lasts after its claim, and after the end of its run.
//
// Limit (history): Life of a run's idempotency key: {} after the run's end. The same key may then start a new run.
const KeyAge = 24 * time.Hour

// capacity returns how many bytes of a limit entries may use. The rest is for the pages that a transaction needs before
// it frees others.
func capacity(limit int64) int64 { return limit - max(limit/8, min(limit/4, maxBytes)) }

// keyShare returns how many bytes of a limit keys may use (S5).
func keyShare(limit int64) int64 { return capacity(limit) / 3 * 2 }

// HasRoomForKey reports whether an owner may have a further key, if its keys have own bytes and all keys have all. The
// last eighth of the share is for owners with few keys.
func HasRoomForKey(limit, all, own int64) bool {
	share := keyShare(limit)
	return all < share-share/8 || all < share && own < share/64
}

// Excess returns how many bytes to evict from a store with that size limit. Of the used bytes, removable may be
// evicted; these include routineEnds, the events of normal ends, which may always go. Other removable entries keep a
// quarter of the capacity, so the store exceeds its limit rather than lose them all to unfinished runs and idempotency
// keys, which cannot be evicted.
func Excess(limit, used, removable, routineEnds int64) int64 {
	// The capacity is the limit less a reserve for the pages that a transaction needs before it frees others.
	over := used - capacity(limit)
	if over <= 0 {
		return 0
	}
	// A little more than necessary, so that not every write is followed by a removal.
	return min(over+limit/128, max(removable-capacity(limit)/4, routineEnds))
}

// A budget limits the work of a transaction.
type budget struct{ entries, bytes int }

func (b *budget) isSpent() bool { return b.entries <= 0 || b.bytes <= 0 }

// spend takes an entry from b that has freed so many bytes.
func (b *budget) spend(bytes int64) { b.entries, b.bytes = b.entries-1, b.bytes-int(bytes) }

// occupant returns the entry that s, a row of the eviction index, stands for. If the row is stale, because the entry is
// damaged or has changed without it, occupant repairs the index and returns nil.
func (t *txn) occupant(s slot) (*item, error) {
	e := t.load(s.id, headOnly)
	if t.isOccupied(s, e) {
		return e, nil
	}
	// The size zero deletes the row. An entry that still exists then gets its correct rows.
	if err := t.setSlot(s, 0); err != nil || e == nil {
		return nil, err
	}
	return nil, t.addToUsage(e)
}

// isOccupied reports whether s, a row of the eviction index, still describes the entry e, which may be nil. Time, owner
// and class must match, and a row for a run's body (its arguments, result and output) needs that body to exist.
func (t *txn) isOccupied(s slot, e *item) bool {
	if e == nil || e.stamp != s.stamp || e.owner() != s.owner {
		return false
	}
	isBody := s.isOfBody(e)
	return slices.Contains(e.classes(&t.state), s.class) && (!isBody || t.Bucket(bucketBodies).Get(s.id[:]) != nil)
}

// isOfBody reports whether s, which is a slot of e, stands only for the body of a run.
func (s slot) isOfBody(e *item) bool {
	return e.Record != nil && (s.class == openArgs || s.class == output)
}

// vacate frees what the row s of the eviction index stands for, and deducts the freed bytes from b, the work that the
// transaction may still do. The row of a body removes only the run's arguments, result and output. An entry whose
// idempotency key expired merely loses its protection from eviction, unless it served only to reserve that key (Claim).
// What a step
// needs is spared. isWhole reports that a whole entry was removed.
func (t *txn) vacate(s slot, b *budget) (isWhole bool, err error) {
	// classes is the number of classes of stored data, so this sum covers all of it.
	before := bytesBelowClass(t.state.Bytes, classes)
	defer func() { b.spend(before - bytesBelowClass(t.state.Bytes, classes)) }()
	e, err := t.occupant(s)
	switch {
	// The row was stale, and occupant dealt with it.
	case e == nil:
		return false, err
	// Indexing the entry again moves it to the unprotected class plain.
	case s.class == keyed && e.Claim == nil:
		return false, t.addToUsage(e)
	case t.isNeeded(e):
		return false, t.spare(e)
	case s.isOfBody(e):
		return false, t.deleteBody(s.id)
	}
	return true, t.remove(s.id, e)
}

// expire removes entries older than age, and ends the protection of idempotency keys older than KeyAge, until the
// budget b for this transaction is spent. Keys age only while the file is open, so that no jump of the clock frees one
// early. Owners with nothing left are forgotten.
func (t *txn) expire(age time.Duration, b *budget) error {
	// Expired is the cutoff, which never moves back.
	t.state.Expired = max(t.state.Expired, t.state.Clock.ago(age))
	for _, u := range t.usages() {
		// These are the classes that age: holders of keys, ordinary entries, routine events and failed calls, and the
		// arguments, results and output of finished runs.
		for _, c := range [...]class{keyed, plain, routine, output} {
			// Skip empty classes. But u does not show the entries that just moved from keyed to plain.
			if u.bytes[c] == 0 && (c != plain || u.bytes[keyed] == 0) {
				continue
			}
			end := t.state.Expired
			if c == keyed {
				// end is exclusive, and a key expires at exactly KeyAge.
				end = t.state.Clock.Now.minus(KeyAge) + 1
			}
			// Each slot is a row of the eviction index, and its stamp is the time from which the item's age counts.
			for s, ok := t.oldestSlot(u.owner, c); ok && s.stamp < end && !b.isSpent(); s, ok = t.oldestSlot(u.owner, c) {
				// vacate removes the item. But a run whose key expired only moves to the class plain.
				if _, err := t.vacate(s, b); err != nil {
					return err
				}
			}
		}
		// An owner without data is kept until its evicted items would have expired, too. Until then, its usage keeps
		// copies from other registrars from bringing them back.
		if u.isEmpty(t.state.Expired) {
			// Storing an empty usage deletes it.
			t.setUsage(u)
		}
	}
	return nil
}

// byWeight puts the owner last who must lose first (S6, S7).
func byWeight(a, b usage) int {
	return cmp.Or(cmp.Compare(a.bytes[routine], b.bytes[routine]), cmp.Compare(bytesBelowClass(a.bytes, classes), bytesBelowClass(b.bytes, classes)))
}

// evict frees about size bytes, unless b, the work that the transaction may still do, runs out first. Failed calls have
// a size limit of their own, so it removes only those if isOfCalls is set, and otherwise only other entries. Routine
// events, such as the stop of an idle actor, go first, and then the data of whoever uses most, so the owners are
// reordered after each removal. Unfinished runs stay, and so do entries whose idempotency keys still keep work from
// running twice.
func (t *txn) evict(size int64, isOfCalls bool, b *budget) error {
	// The classes below keyed are the removable ones.
	hasNothing := func(u usage) bool { return bytesBelowClass(u.bytes, keyed) == 0 }
	owners := slices.DeleteFunc(t.usages(), func(u usage) bool { return hasNothing(u) || u.isOfCalls() != isOfCalls })
	// The file's totals promised removable bytes that no owner has, so they are wrong.
	if len(owners) == 0 {
		t.recount()
	}
	// The next victim sorts last.
	slices.SortFunc(owners, byWeight)
	// What is spared for a step counts as freed, so that the caller works out the size again.
	for goal := bytesBelowClass(t.state.Bytes, keyed) - size; len(owners) > 0 && bytesBelowClass(t.state.Bytes, keyed) > goal && !b.isSpent(); {
		u, err := t.evictOne(owners[len(owners)-1], b)
		if err != nil {
			return err
		}
		owners = owners[:len(owners)-1]
		if !hasNothing(u) {
			i, _ := slices.BinarySearchFunc(owners, u, byWeight)
			owners = slices.Insert(owners, i, u)
		}
	}
	return nil
}

// recount recomputes the file's byte totals for the classes of data that may be evicted, from the usage of each owner.
// The classes from keyed on are protected from eviction, and keep their totals.
func (t *txn) recount() {
	clear(t.state.Bytes[:keyed])
	for _, u := range t.usages() {
		for c, n := range u.bytes[:keyed] {
			t.state.Bytes[c] += n
		}
	}
}

// evictOne removes the oldest item of an owner's least valuable class, and returns the new usage. An item is a whole
// entry, or the body of a run: its arguments, result and output. It records the time of what it removed, so that copies
// from other registrars do not bring that back. Only the loss of an ordinary entry counts as shortening the history.
// The removal is deducted from b, the work that the transaction may still do.
func (t *txn) evictOne(u usage, b *budget) (usage, error) {
	// Classes are numbered from the least valuable. The caller ensures that a removable one has bytes.
	c := class(slices.IndexFunc(u.bytes[:], func(n int64) bool { return n > 0 }))
	// Nodes do not report the arguments of a run, which a retry by hand needs.
	if c == openArgs && u.bytes[output] > u.bytes[openArgs] {
		c = output
	}
	s, ok := t.oldestSlot(u.owner, c)
	// The usage counts bytes for which the index has no row, so it is damaged. Correct it.
	if !ok {
		t.state.Bytes[c], u.bytes[c] = max(t.state.Bytes[c]-u.bytes[c], 0), 0
		t.setUsage(u)
		return u, nil
	}
	isWhole, err := t.vacate(s, b)
	isSpared := t.usage(u.owner).aside > u.aside
	// The stamp is the time from which an item's age counts. For the body of an unfinished run, which does not age, it
	// is in the far future.
	stamp := min(s.stamp, t.state.Clock.Now)
	u = t.usage(u.owner)
	// stripped and evicted are the times of the owner's newest removed body and entry. The class output has the bodies
	// of finished runs, and routine has failed calls and the events of normal ends. isWhole says that an entry was
	// removed, and not just its body. The body of an unfinished run has no age.
	switch {
	case c == output && !isSpared:
		u.stripped = max(u.stripped, stamp)
	case isWhole && c == routine:
		u.evicted = max(u.evicted, stamp)
	case isWhole:
		t.noteEviction(&u, stamp)
	}
	t.setUsage(u)
	return u, err
}

// noteEviction records that the size limit has removed a plain entry of u.
func (t *txn) noteEviction(u *usage, stamp moment) {
	u.evicted = max(u.evicted, stamp)
	t.state.Evicted, t.state.Evictions = max(t.state.Evicted, stamp), t.state.Evictions+1
}
