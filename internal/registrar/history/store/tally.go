package store

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/idtext"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
)

// tally returns the contribution of e to the counts of runs: sign is +1 to add it, or -1 to remove it. Only runs with a
// batch or a label are counted. For anything else, including nil, the result is zero.
func (e *Entry) tally(sign int) (t queue.Tally) {
	if e == nil || e.Record == nil {
		return t
	}
	if e.Record.Run.Batch != (identity.UUID{}) || e.Record.Run.Label != "" {
		t = queue.TallyOf(&e.Record.Run)
		t.State, t.Runs = e.State(), sign
		t.Newest = e.SortKey()
	}
	return t
}

// tallyKey returns the batch of t, the keyword of its label, and a hash of the rest.
func tallyKey(t *queue.Tally) []byte {
	sum := sha256.Sum256(Marshal([]string{t.Label, t.By, t.Actor, t.State, string(t.Repeats[:])}))
	return slices.Concat(t.Batch[:], []byte(hashedKeyword(byLabel, t.Label)), sum[:16])
}

// retally updates the counts of runs before the entry old is replaced by next. Either may be nil. Ids that a recount
// has yet to reach are skipped, because they would be counted twice.
func (t *txn) retally(id identity.UUID, old, next *Entry) error {
	// Only ids below Tallied are counted. An unchanged contribution needs no write.
	if !isOlder(id, t.state.Tallied) || old != nil && old.tally(1) == next.tally(1) {
		return nil
	}
	// The old entry exists but is unreadable. Its contribution cannot be subtracted, so all must be counted again.
	if old == nil && t.Bucket(bucketEntries).Get(id[:]) != nil {
		return t.voidTallies()
	}
	return cmp.Or(t.addTally(next.tally(+1)), t.addTally(old.tally(-1)))
}

// voidTallies marks all tallies as wrong, so that tallyMore counts anew. It never fails.
func (t *txn) voidTallies() error {
	t.state.Tallied = identity.UUID{}
	return nil
}

// addTally adds change, which may be negative, to the stored count of runs with the same batch, label, owner, actor,
// state and repeated run. A count that reaches zero is deleted. If the stored count is damaged, all runs are counted
// again.
func (t *txn) addTally(change queue.Tally) error {
	if change.Runs == 0 {
		return nil
	}
	b, key := t.Bucket(bucketTallies), tallyKey(&change)
	if value := b.Get(key); value != nil {
		var old queue.Tally
		if !unsealWithCRC(value, &old) {
			return t.voidTallies()
		}
		change.Add(&old)
	}
	if change.Runs == 0 {
		return b.Delete(key)
	}
	return b.Put(key, sealWithCRC(change))
}

// tallyMore does one bounded step of recounting the runs of batches. The first steps delete the invalid counts. Later
// ones count the next entries, and record their progress in Tallied.
func (t *txn) tallyMore() (err error) {
	// Entries with ids below Tallied are counted. Zero means that the stored counts are invalid.
	from := t.state.Tallied
	if invalid := t.keys(bucketTallies, nil); from == (identity.UUID{}) && len(invalid) > 0 {
		for _, key := range invalid {
			err = cmp.Or(err, t.Bucket(bucketTallies).Delete(key))
		}
		return err
	}
	keys := t.keys(bucketEntries, from[:])
	// maxID is above every id, and so ends the recount. But after a full page of keys, more may follow.
	t.state.Tallied = maxID
	if len(keys) == maxWrites {
		t.state.Tallied = successor(identity.UUID(keys[maxWrites-1]))
	}
	for _, key := range keys {
		// Each run adds 1. Counting needs no arguments or output, which the argument false leaves out.
		err = cmp.Or(err, t.addTally(t.get(identity.UUID(key), false).tally(1)))
	}
	return err
}

// keys returns the first keys of a bucket that are not below from, at most maxWrites. The keys are copies, so the
// caller may change the bucket while it uses them.
func (t *txn) keys(name, from []byte) (keys [][]byte) {
	c := t.Bucket(name).Cursor()
	for k, _ := c.Seek(append([]byte{}, from...)); k != nil && len(keys) < maxWrites; k, _ = c.Next() {
		keys = append(keys, bytes.Clone(k))
	}
	return keys
}

// Tallies calls yield for the counts of runs that q selects, which the caller must add up. It yields the stored counts,
// the runs that a recount has yet to reach, and corrections, also negative ones, for entries still in memory. A damaged
// count causes an error and starts a recount.
func (s *Store) Tallies(q queue.TallyQuery, yield func(*queue.Tally)) (err error) {
	yieldSelected := func(t queue.Tally) {
		// A query without a label matches all labels.
		if t.Runs != 0 && selectsBatch(&q, t.Batch) && cmp.Or(q.Label, t.Label) == t.Label {
			yield(&t)
		}
	}
	unwritten := s.unwritten()
	s.file.Load().view(func(t *txn) {
		// The stored counts cover the ids below Tallied. If that is zero, they are invalid.
		if t.state.Tallied != (identity.UUID{}) && !t.readTallies(&q, yieldSelected) {
			err = errors.New("it has a damaged count of runs, and counts them again")
		}
		if t.state.Tallied != maxID {
			t.runIndex().tallyRest(&q, yieldSelected)
		}
		for id, e := range unwritten {
			old := t.get(id, false)
			yieldSelected(Merge(old, e).tally(+1))
			yieldSelected(old.tally(-1))
		}
	})
	if err != nil {
		s.enqueue(nil, write{apply: (*txn).voidTallies})
	}
	return err
}

// tallyRest counts one by one the runs that a recount has yet to reach. That goes by ids, so they may be anywhere in a list.
func (x runIndex) tallyRest(q *queue.TallyQuery, yield func(queue.Tally)) {
	seek := x.runs(&journal.RunQuery{Batch: q.Batch, Label: q.Label})
	for key, ok := seek(maxID); ok; key, ok = seek(key) {
		if !isOlder(cmp.Or(x.ids[key], key), x.state.Tallied) {
			yield(x.read(key).tally(1))
		}
	}
}

// selectsBatch reports whether q selects the tallies of batch. Runs without a batch are found only by their label. q
// may name a batch by its id or by its last digits. Either filter matches all if it is unset.
func selectsBatch(q *queue.TallyQuery, batch identity.UUID) bool {
	if batch == (identity.UUID{}) && q.Label == "" {
		return false
	}
	return cmp.Or(q.Batch, batch) == batch && idtext.EndsWith(batch, q.Digits)
}

// readTallies calls pass for the stored counts of runs that may match q, and reports false if one is damaged. Runs are
// counted by batch and by label, a tag that clients give them. A key begins with the id of the batch, followed by a
// hash of the label, so most other counts are skipped without decoding.
func (t *txn) readTallies(q *queue.TallyQuery, pass func(queue.Tally)) bool {
	var prefix []byte
	if q.Batch != (identity.UUID{}) {
		prefix = q.Batch[:]
	}
	label := []byte(hashedKeyword(byLabel, q.Label))
	c := t.Bucket(bucketTallies).Cursor()
	for k, v := c.Seek(q.Batch[:]); k != nil && bytes.HasPrefix(k, prefix); k, v = c.Next() {
		// The prefix covers only a full batch id. selectsBatch also handles a query for the last digits of an id, and
		// leaves out runs without a batch unless q has a label.
		if q.Label != "" && !bytes.Contains(k, label) || !selectsBatch(q, identity.UUID(k)) {
			continue
		}
		var found queue.Tally
		if !unsealWithCRC(v, &found) {
			return false
		}
		pass(found)
	}
	return true
}
