package store

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// A state is what a file says about itself. Each transaction that writes saves it. Its slices never change.
type state struct {
	Tx    int   `cbor:"1,keyasint"` // The transaction that has saved it. If that is not the last, the state is out of date.
	Clock clock `cbor:"2,keyasint"`

	Since   moment `cbor:"3,keyasint"`           // When the file began, or one that it has copied.
	Expired moment `cbor:"4,keyasint,omitempty"` // Entries from before it have expired.
	Evicted moment `cbor:"5,keyasint,omitempty"` // The newest record that the size limit has removed.

	Evictions uint64         `cbor:"6,keyasint,omitempty"` // How many records that limit has removed.
	Bytes     [classes]int64 `cbor:"7,keyasint"`           // The usage of all owners.
	// Format 1 has used the key 8.

	// An entry of format 1 may have no moment. It gets its time minus Shift, but at most Adopted.
	Shift       int64  `cbor:"9,keyasint,omitempty"`
	Adopted     moment `cbor:"10,keyasint,omitempty"`
	IsUncounted bool   `cbor:"11,keyasint,omitempty"` // The usage lacks some of these entries.

	IsSalvaging bool   `cbor:"12,keyasint,omitempty"` // The file that was set aside has not been read to its end.
	SetAside    uint64 `cbor:"13,keyasint,omitempty"` // At least so many entries of it are lost.
	SetAsideAt  moment `cbor:"14,keyasint,omitempty"`

	// The tallies count the entries whose ids are below Tallied. If it is zero, they are void.
	Tallied identity.UUID `cbor:"15,keyasint,omitzero"`

	IsRestored bool `cbor:"23,keyasint,omitempty"` // Restore has made the file, and it has not been opened since.
	// MayLackLast says that one of bbolt's two meta pages was damaged. bbolt may then have gone back by a transaction, so
	// the file is no longer the member that it was.
	MayLackLast bool `cbor:"24,keyasint,omitempty"`

	LostCommits   uint64 `cbor:"25,keyasint,omitempty"` // How many entries of the log were unreadable when the file left its group.
	LostCommitsAt moment `cbor:"26,keyasint,omitempty"`
}

// lostCommits returns how many entries of the Raft log were lost to damage. The count feeds a warning in the store's
// status. It returns to zero once KeyAge has passed since the last loss, when the idempotency keys in those entries
// would have expired anyway.
func (s *state) lostCommits() uint64 {
	if s.Clock.Now.since(s.LostCommitsAt) > KeyAge {
		return 0
	}
	return s.LostCommits
}

// dateOldEntries sets how the times of entries without a stamp map to the file's own clock, by which entries
// age, and returns the Unix milliseconds that stand for now. If isKnown is false, the file had no readable state, and s
// is reset.
//
// They have only times of wall clocks. The newest entry shows when the file was last used, unless that lies in the
// future. So the registrar's clock alone cannot make entries older than they are. But each entry has the time of its
// node: if that clock was behind, the entry counts as older by as much.
func (s *state) dateOldEntries(n latest, isKnown bool, wall time.Time) (last int64) {
	// n has the latest times among the entries. Its time is zero without any.
	if last = n.time; last == 0 || last > wall.UnixMilli() {
		last = wall.UnixMilli()
	}
	if !isKnown {
		// Start the file's own clock at its usual first value, but not before n.stamp, the latest reading of that clock
		// in the entries.
		now := max(firstMoment, n.stamp)
		*s = state{Clock: clock{Now: now, Offset: last - int64(now)}}
	}
	// Shift converts Unix milliseconds to the file's clock, and Adopted caps the result.
	s.Shift, s.Adopted = last-int64(s.Clock.Now), s.Clock.Now
	return last
}

// loadState returns the bookkeeping of a newly opened history file: its clock, how far back it reaches, and the bytes
// in use. The saved state is valid only if the last transaction wrote it. Otherwise the times are estimated from the
// entries, and the bytes and batches are marked for recounting.
func (t *txn) loadState(wall time.Time) (s state) {
	isKnown := unsealWithCRC(t.Bucket(bucketMeta).Get(metaState), &s)
	if isKnown && s.Tx == t.ID() { // Otherwise it is missing, out of date or damaged.
		return s
	}
	nowMillis := s.dateOldEntries(t.latestTimes(), isKnown, wall)
	if !isKnown {
		// The file also says when it began (since), and up to when entries expired (floor).
		since := max(t.meta(metaSince), t.meta(metaFloor))
		// A start in the future means that the wall clock was ahead then. The oldest entry, if any, is a better
		// estimate, unless floor is in the future too, because the history cannot reach back before floor.
		if first := t.firstBorn().UnixMilli(); since > nowMillis && t.meta(metaFloor) <= nowMillis && first > 0 {
			since = first
		}
		// Convert from Unix milliseconds to the file's own clock.
		s.Since = min(moment(since-s.Clock.Offset), s.Clock.Now)
	}
	// Zero makes the batches be counted again.
	s.Tallied = identity.UUID{}
	// The stored usage of each owner may lack entries. Start from the sum for each class of entry; a
	// background pass over the entries adds the rest.
	s.IsUncounted, s.Bytes = true, [classes]int64{}
	for _, u := range t.usages() {
		for c, n := range u.bytes {
			s.Bytes[c] += n
		}
	}
	return s
}

// A latest has the latest Unix milliseconds and the latest moment among some entries. Either may be zero.
type latest struct {
	time  int64
	stamp moment
}

// add raises n to the times of e, unless e is nil. n.time is the latest time at which an entry was created or its run
// ended (touched), in Unix milliseconds. n.stamp is the latest time from which an entry's age counts, by the file's own
// clock. A pinned entry, such as an unfinished run, does not age, so only the creation time in its id counts.
func (n *latest) add(e *stored) {
	if e == nil {
		return
	}
	n.time = max(n.time, identity.Born(e.SortKey()).UnixMilli())
	if !e.IsPinned() {
		n.time, n.stamp = max(n.time, e.touched()), max(n.stamp, e.Stamp)
	}
}

// latestTimes returns the latest times among the maxWrites entries with the highest ids. Ids begin with their creation
// time, so this estimates when the file was last used, without reading all of it.
func (t *txn) latestTimes() (n latest) {
	c := t.Bucket(bucketEntries).Cursor()
	k, v := c.Last()
	for i := 0; k != nil && i < maxWrites; i++ {
		n.add(decode(k, v))
		k, v = c.Prev()
	}
	return n
}

// maxSkipped bounds the work of firstBorn, which each list of runs calls.
const maxSkipped = 64

// firstBorn returns the time in the lowest id, or zero. It skips the derived ids of notes and the chosen ids of runs, which
// have no time.
func (t *txn) firstBorn() time.Time {
	from, c := FirstID(time.UnixMilli(1)), t.Bucket(bucketEntries).Cursor()
	k, _ := c.Seek(from[:])
	for i := 0; len(k) == len(from) && i < maxSkipped; i++ {
		if id := identity.UUID(k); t.sortKeyOf(id) == id {
			return identity.Born(id)
		}
		k, _ = c.Next()
	}
	return time.Time{}
}

// stampOf returns the time from which the age of e counts. That time, the stamp, is by the file's own clock. Pinned
// entries, such as unfinished runs, do not age. For an entry without a stamp, its wall-clock time is
// converted, but to no later than when the file got its state.
func (s *state) stampOf(e *stored) moment {
	switch {
	case e.IsPinned():
		return neverAges
	// A stored neverAges is out of date, because e is not pinned. It is treated like a missing stamp.
	case e.Stamp != 0 && e.Stamp != neverAges:
		return e.Stamp
	}
	// The minimum is 1, because 0 means no stamp.
	return max(1, min(moment(e.touched()-s.Shift), s.Adopted))
}

// ageOf returns the Age of an entry that last changed at stamp. It is zero for the stamp neverAges, of entries that do
// not age. Otherwise it is positive, because an Age of zero would mark the entry as new.
func (s *state) ageOf(stamp moment) time.Duration {
	if stamp == neverAges {
		return 0
	}
	return max(s.Clock.Now.since(stamp), time.Millisecond)
}

// holdsKey reports whether an entry with that moment is young enough to hold a key.
func (s *state) holdsKey(stamp moment) bool { return stamp > s.Clock.Now.minus(KeyAge) }
