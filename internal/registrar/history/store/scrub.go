package store

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Intervals of scrubs.
const (
	scrubEvery = 24 * time.Hour
	scrubPause = 20 * time.Millisecond // After each step, so that a large file does not take a whole processor.
)

// A scrub goes through a file in small steps, after each start and once a day. It finds damage that no reader has met,
// adds rows that the indexes lack, and counts the entries that the usage lacks. The zero value is at the start.
type scrub struct {
	stage int    // In stages.
	next  []byte // The key at which it goes on.
}

// The stages of a scrub. Each checks the keys of a bucket that have a prefix.
var stages = []struct {
	bucket  []byte
	prefix  string
	isRight func(*txn, []byte) bool
	repair  func(*txn, []byte) error
}{
	{bucketEntries, "", (*txn).isIndexed, (*txn).addRows},
	{bucketChanges, "", (*txn).isChangeUsed, (*txn).dropUnusedChange},
	{bucketSlots, "", (*txn).isSlotUsed, (*txn).dropSlot},
	// Readers take the nodes from these rows without a look at the entries.
	{bucketLists, byNode, (*txn).isRowUsed, (*txn).dropRow},
	{bucketLists, byCancel, (*txn).isRowUsed, (*txn).dropRow},
}

// step continues the integrity check of f, which has one stage for each kind of row. It checks a bounded number of
// keys, repairs the wrong ones, and reports whether the last stage is over. It checks in a read-only transaction, so an
// intact file costs no write.
func (w *scrub) step(f *file) (isOver bool, err error) {
	var keys [][]byte // Of what needs repair.
	// next is the key at which the next step resumes. It stays nil at the end of the stage.
	var next []byte
	stage := stages[w.stage]
	err = f.run(f.db.View, func(t *txn) error {
		c := t.Bucket(stage.bucket).Cursor()
		k, _ := c.Seek([]byte(cmp.Or(string(w.next), stage.prefix)))
		for n := 0; k != nil && bytes.HasPrefix(k, []byte(stage.prefix)); k, _ = c.Next() {
			if n++; n > maxWrites || t.bytesRead > maxBytes {
				next = bytes.Clone(k)
				break
			}
			if !stage.isRight(t, k) {
				keys = append(keys, bytes.Clone(k))
			}
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	isOver = w.stage == len(stages)-1 && next == nil
	// IsUncounted says that the totals of used space lack some entries. A whole pass adds
	// them, and clears it.
	if len(keys) > 0 || isOver && f.snapshot().IsUncounted {
		err = f.update(func(t *txn) (err error) {
			for _, k := range keys {
				err = cmp.Or(err, stage.repair(t, k))
			}
			t.state.IsUncounted = t.state.IsUncounted && !isOver
			return err
		})
	}
	if err != nil {
		return false, err
	}
	w.next = next
	if next == nil {
		w.stage = (w.stage + 1) % len(stages)
	}
	return isOver, nil
}

// isIndexed reports whether the entry with that key has all its rows in the indexes for eviction, changes and search.
// An unreadable entry passes, because reindexing cannot repair it. A valid entry under a wrong key means that the
// file's structure is damaged. isIndexed then panics with a [*brokenError].
func (t *txn) isIndexed(key []byte) bool {
	if len(key) != len(identity.UUID{}) {
		panicDamaged("an entry has the key %x", key)
	}
	id := identity.UUID(key)
	// Also read the body, which has the arguments and output of a run, so that damage to it is noticed.
	e := t.load(id, true)
	// The entry is unreadable, and load has recorded that. Decoding without the key shows whether it is only misplaced.
	if e == nil {
		if moved := decode(nil, t.Bucket(bucketEntries).Get(key)); moved != nil {
			panicDamaged("entry %v has the key %x", moved.ID(), key)
		}
		return true
	}
	hasSlot := func(c class) bool { return t.Bucket(bucketSlots).Get(slot{e.owner(), c, e.stamp, id}.key()) != nil }
	own := t.state.classOf(e.Entry, e.stamp)
	// A slot is a row of the eviction index, and its class decides when the entry may be evicted. The class keyed
	// protects entries that hold an idempotency key. If the key just expired, the slot may still be in that class.
	isAside := e.stamp != neverAges && hasSlot(pinned) // That slot also counts the body.
	if !hasSlot(own) && !hasSlot(keyed) && !isAside {
		return false
	}
	// The body of a run, if there is one, has a slot of its own.
	isBodyCounted := isAside || hasSlot(bodyClass(e.stamp)) || t.Bucket(bucketBodies).Get(key) == nil
	return isBodyCounted && t.hasChangeRow(e) &&
		!slices.ContainsFunc(e.keywords(), func(of keyword) bool { return t.index(of).Get(indexRow(of, id)) == nil })
}

// hasChangeRow reports whether the stored header of e, and the row of the bucket changes that it names, have the
// version of e.
func (t *txn) hasChangeRow(e *item) bool {
	id := e.ID()
	h := t.header(id)
	return h.version == e.Version() && bytes.Equal(t.Bucket(bucketChanges).Get(uint64Bytes(h.change)), changeValue(id, h.version))
}

// addRows adds the missing index rows of the entry with that key. The entry's version is also stored in its header and
// in the index of changes. If either is wrong, the whole entry is rewritten. That needs an intact body (the arguments
// and output of a run), which load reads only if its second argument is true.
func (t *txn) addRows(key []byte) error {
	e := t.load(identity.UUID(key), false)
	// The entry is absent or unreadable.
	if e == nil {
		return nil
	}
	if !t.hasChangeRow(e) && !t.load(e.ID(), true).hasDamagedBody {
		// Writing the entry as new (nil) forces a fresh row in the index of changes.
		return t.replace(nil, t.load(e.ID(), true))
	}
	lacking := slices.DeleteFunc(e.keywords(), func(of keyword) bool { return t.index(of).Get(indexRow(of, e.ID())) != nil })
	// Add the rows for search and eviction. If e reserves an idempotency key for a run, the key is copied to the run's
	// record, because e expires before the key may be reused.
	return cmp.Or(t.reindex(e.ID(), nil, lacking), t.removeFromUsage(e), t.addToUsage(e), t.passKey(e))
}

// isChangeUsed reports whether a row of the bucket changes is current. That bucket maps the number of each entry's last
// change to the entry's id, and the entry's header must have the same number. An entry and its row are removed
// together, so a row without an entry proves that pages were lost. isChangeUsed then panics with a [*brokenError].
func (t *txn) isChangeUsed(key []byte) bool {
	id, ok := changedID(key, t.Bucket(bucketChanges).Get(key))
	if !ok || t.Bucket(bucketEntries).Get(id[:]) == nil {
		panicDamaged("change %x has no entry", key)
	}
	return bytes.Equal(uint64Bytes(t.header(id).change), key)
}

// dropUnusedChange deletes a stale row of the bucket changes, which maps the number of each entry's last change to the
// entry's id. A row is stale if the entry's header has another number. Rows are normally found and removed through that
// number, so after damage to the header, the row would outlast its entry.
func (t *txn) dropUnusedChange(key []byte) error {
	if t.Bucket(bucketChanges).Get(key) == nil || t.isChangeUsed(key) {
		return nil
	}
	return t.Bucket(bucketChanges).Delete(key)
}

// changedID returns the entry's id in a row of the bucket changes, which maps a sequence number to an id and a version.
// ok is false if the key or the value has the wrong length.
func changedID(key, value []byte) (id identity.UUID, ok bool) {
	if len(key) != len(uint64Bytes(0)) || len(value) != len(changeValue(id, 0)) {
		return id, false
	}
	return identity.UUID(value), true
}

func (t *txn) isSlotUsed(key []byte) bool {
	s := slotOf(key)
	return t.isOccupied(s, t.load(s.id, false))
}

func (t *txn) dropSlot(key []byte) error {
	_, err := t.occupant(slotOf(key))
	return err
}

// isRowUsed reports whether an index row, whose key is a keyword followed by an id, must stay. It must if that entry
// has the keyword, or exists but is unreadable, so that its keywords are unknown.
func (t *txn) isRowUsed(key []byte) bool {
	idStart := len(key) - len(identity.UUID{})
	// The key is too short for a keyword and an id.
	if idStart < 1 {
		return false
	}
	// The keywords do not depend on the run's body, so it is not read. A nil entry has no keywords.
	e := t.get(identity.UUID(key[idStart:]), false)
	return slices.Contains(e.keywords(), keyword(key[:idStart])) || e == nil && t.Bucket(bucketEntries).Get(key[idStart:]) != nil
}

func (t *txn) dropRow(key []byte) error { return t.index(keyword(key)).Delete(key) }
