package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// put merges next into the file, and reports whether anything changed. Pinned entries, such as open runs, do not age,
// and no update makes an entry older. A run without an idempotency key gets it from its claim, the entry that reserved
// the key for the run. A copy from another registrar does not bring back what the limits removed here, unless it has an
// unexpired idempotency key, which must still keep a repeated request from starting a second run.
func (t *txn) put(next *Entry) (changed bool, err error) {
	old := t.load(next.ID(), withBody)
	// WithoutSpent drops data that the queue no longer needs. The stamp is the time of the last change, backdated by
	// the age of a copy. It is at least 1, because zero means no stamp.
	e := &item{Entry: Merge(old.entry(), next.WithoutSpent()), stamp: max(1, t.state.Clock.Now.minus(max(next.Age, 0)))}
	switch {
	// Merge returns the old entry itself if next adds nothing.
	case e.Entry == old.entry():
		return false, nil
	case e.IsPinned():
		e.stamp = neverAges
	case old != nil && old.stamp != neverAges:
		e.stamp = max(e.stamp, old.stamp)
	}
	if e.Record != nil && !e.HasKey() {
		e.Entry = t.withKey(e.Entry)
	}
	// Only a copy has an age. Compare it with the expiry cutoff, and with the newest entry (evicted) and body
	// (stripped) that the size limit took from its owner.
	if next.Age > 0 && !e.IsPinned() {
		u := t.usage(e.owner())
		isGone := e.stamp < t.state.Expired || e.stamp <= u.evicted
		isGone = isGone || e.Expiry() == ExpiresAsContent && e.stamp <= u.stripped
		holds := e.HasKey() && t.state.holdsKey(e.stamp)
		// A claim is removed as soon as its key expires. One that gave its key up (Released) ages like other entries.
		wasRemoved := isGone || e.Claim != nil && !e.Released
		if old == nil && !holds && wasRemoved {
			return false, nil
		}
		if isGone || e.stamp <= u.stripped {
			e.Entry = e.Stripped()
		}
	}
	if e.IsFirstEnd(old.entry()) {
		t.ends = append(t.ends, e.Entry)
	}
	// If e is a claim whose run is already stored, passKey gives that run the key.
	return true, cmp.Or(t.replace(old, e), t.passKey(e))
}

// passKey acts if e is a claim, which reserves an idempotency key for a run, and was not given up. If the run's record
// was stored first and has no key, passKey copies the key to it. The key must stay taken for KeyAge after the run's
// end, and the claim expires earlier.
func (t *txn) passKey(e *item) error {
	if e.Claim == nil || e.Released {
		return nil
	}
	if run := t.load(e.Claim.Run, headOnly); run == nil || run.Record == nil || run.HasKey() {
		return nil
	}
	// Only now is the large body read, which the rewrite must preserve. Keeping the stamp keeps the run's age.
	run := t.load(e.Claim.Run, withBody)
	return t.replace(run, &item{Entry: t.withKey(run.Entry), stamp: run.stamp})
}

// withKey returns the run e with the idempotency key that a separate entry, a claim, reserved for it. A run that was
// learned from a node's list or event lacks its key, but needs it: the key must stay taken for KeyAge after the run's
// end, and the claim expires earlier. Without a claim, e is returned as it is.
func (t *txn) withKey(e *Entry) *Entry {
	// Claims are indexed by their run. Each row is this prefix, followed by the id of the claim.
	prefix := []byte(claimKeyword(e.ID()))
	c := t.Bucket(bucketIDs).Cursor()
	for k, _ := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, _ = c.Next() {
		// A row may be stale, or its entry damaged.
		if claim := t.get(identity.UUID(k[len(prefix):]), headOnly); claim != nil && claim.Claim != nil && claim.Claim.Run == e.ID() {
			return e.withKey(claim.Claim.Key, claim.Claim.Request)
		}
	}
	return e
}

// withKey returns a copy of the run e with an idempotency key, and the hash of the request that used the key.
func (e *Entry) withKey(key, request journal.Hash) *Entry {
	keyed, r := *e, *e.Record
	keyed.Record = &r
	r.Key, r.Request = key, request
	return &keyed
}

// Stripped returns a copy of the run e without its arguments, result and output. NoArgs and NoResult then say that the
// run had these and lost them; an empty result is no loss. Other kinds of entries are returned as they are.
func (e *Entry) Stripped() *Entry {
	if e.Record == nil {
		return e
	}
	lean, r := e.withoutBody(), e.Record
	lean.Record.NoArgs = r.NoArgs || r.Args != nil
	lean.Record.NoResult = r.NoResult || isResult(r.Result)
	// Both flags describe the removed body: that its output lacked the beginning, and that it was unreadable.
	lean.Record.Cut, lean.hasDamagedBody = false, false
	return lean
}

// isResult reports whether result says more than that there is none.
func isResult(result []byte) bool {
	return !slices.Contains([]string{"", "null", "{}"}, string(result))
}

// replace writes e in place of old, which may be nil, and updates the indexes, usage and batch counts. A new, changed
// or repaired entry also gets a new row in the bucket changes, where a row without its entry later reveals that the
// file lost pages. The body of a run is stored apart, so that lists need not read it.
func (t *txn) replace(old, e *item) (err error) {
	id := e.ID()
	h := t.header(id)
	isRepaired := old != nil && old.hasDamagedBody && !e.hasDamagedBody
	if h.version != e.Version() || old == nil || isRepaired {
		if h.change, err = t.logChange(h.change, id, e.Version()); err != nil {
			return err
		}
	}
	h.version = e.Version()
	if old != nil {
		err = t.removeFromUsage(old)
	}
	err = cmp.Or(err, t.retally(id, old.entry(), e.Entry))
	head := stored{Entry: *e.withoutBody(), Stamp: e.stamp}
	// The age is derived on each read from the stamp, the time of the last change.
	head.Age = 0
	var sealedBody []byte
	if r := e.Record; r != nil && len(r.Args)+len(r.Result)+len(r.Details)+len(r.Output) > 0 {
		head.HasBody, sealedBody = true, sealWithCRC(body{r.Args, r.Result, r.Details, r.Output})
		err = cmp.Or(err, t.denseBucket(bucketBodies).Put(id[:], sealedBody))
	} else if r != nil || e.IsWithdrawal() {
		// With HasBody set and no body, the run keeps loading as damaged, until an intact copy replaces it. t.damaged
		// collects the entries that need such a copy.
		head.HasBody = e.hasDamagedBody
		if e.hasDamagedBody {
			t.damaged = append(t.damaged, Change{ID: id, Version: e.Version()})
		}
		err = cmp.Or(err, t.denseBucket(bucketBodies).Delete(id[:]))
	}
	value := append(h.bytes(), sealWithCRC(head)...)
	err = cmp.Or(err, t.denseBucket(bucketEntries).Put(id[:], value), t.reindex(id, old.entry().keywords(), e.keywords()))
	return cmp.Or(err, t.addSizes(e, len(value), len(sealedBody)))
}

// logChange replaces the change old of an entry, and returns the number of the new one.
func (t *txn) logChange(old uint64, id identity.UUID, version uint32) (uint64, error) {
	b := t.denseBucket(bucketChanges)
	n := b.bolt.Sequence() + 1
	return n, cmp.Or(b.bolt.SetSequence(n), t.dropChange(old, id), b.Put(uint64Bytes(n), changeValue(id, version)))
}

func changeValue(id identity.UUID, version uint32) []byte {
	return binary.BigEndian.AppendUint32(id[:], version)
}

// dropChange deletes row n of the bucket changes, which has one row for each entry. n comes from the entry's header,
// which has no checksum. So the row is deleted only if it really begins with id.
func (t *txn) dropChange(n uint64, id identity.UUID) error {
	if n == 0 { // The entry is new.
		return nil
	}
	if b := t.denseBucket(bucketChanges); bytes.HasPrefix(b.Get(uint64Bytes(n)), id[:]) {
		return b.Delete(uint64Bytes(n))
	}
	return nil
}

// reindex updates the index rows of the entry id, whose keywords change from old to next. A row is only a key, with an
// empty value.
func (t *txn) reindex(id identity.UUID, old, next []keyword) (err error) {
	for _, gone := range old {
		if !slices.Contains(next, gone) {
			err = cmp.Or(err, t.index(gone).Delete(indexRow(gone, id)))
		}
	}
	for _, added := range next {
		if !slices.Contains(old, added) {
			err = cmp.Or(err, t.index(added).Put(indexRow(added, id), []byte{}))
		}
	}
	return err
}

// remove deletes the entry id with its body, and takes it out of the usage, the indexes and the counts of runs. e is
// that entry, or nil if it is unreadable. Its usage and index rows are then unknown and stay, which readers tolerate.
func (t *txn) remove(id identity.UUID, e *item) (err error) {
	if e != nil {
		err = errors.Join(t.removeFromUsage(e), t.reindex(id, e.keywords(), nil))
	}
	err = cmp.Or(err, t.retally(id, e.entry(), nil))
	return cmp.Or(err, t.dropChange(t.header(id).change, id), t.Bucket(bucketBodies).Delete(id[:]), t.Bucket(bucketEntries).Delete(id[:]))
}

// deleteBody deletes the arguments, result and output of the run id, and keeps its age. It reads them first, so that
// the record can say which it lost. An absent or unreadable run is left alone.
func (t *txn) deleteBody(id identity.UUID) error {
	e := t.load(id, withBody)
	if e == nil {
		return nil
	}
	return t.replace(e, &item{Entry: e.Stripped(), stamp: e.stamp})
}
