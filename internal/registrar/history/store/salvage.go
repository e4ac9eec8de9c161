package store

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// Names of files that were set aside.
const (
	damagedName = FileName + ".damaged"
	secondName  = damagedName + ".2" // It was damaged before the first was read to its end.
)

// A damagedFile is a file with a damaged structure. It is read without bbolt.
type damagedFile struct {
	*pages
	buckets      map[string][]byte // The value of each bucket.
	tx           int               // The last transaction.
	lost         uint64            // How many pages and entries were unreadable.
	lacksEntries bool              // It has had more entries than can be found, so an absent one may be lost.
}

// openDamagedFile finds the buckets of a damaged bbolt file, by walking the root page that its newest valid meta page
// names. It panics with a [*brokenError] if either page is unreadable.
func openDamagedFile(handle *os.File) *damagedFile {
	length, _ := handle.Seek(0, io.SeekEnd) // After a failure, the file reads as no database.
	p, meta := readPages(handle, length)
	// tx is the number of the file's last transaction, and lost counts the unreadable pages below the root. The walk
	// starts at depth 0, with no pages visited.
	w := &damagedFile{pages: p, buckets: make(map[string][]byte), tx: int(native.Uint64(meta[metaTx:]))}
	w.lost = w.walk(context.Background(), p.page(native.Uint64(meta[metaRoot:])), 0, make(map[uint64]bool), func(name, value []byte) {
		if isValidBucket(value) {
			w.buckets[string(name)] = value
		}
	})
	return w
}

// root returns the root page of a bucket, or panics with a [*brokenError] if that is unreadable. In bbolt's format, the
// value of a bucket begins with the id of its root page. If that is 0, the page follows inline.
func (w *damagedFile) root(name []byte) page {
	value := w.buckets[string(name)]
	switch {
	case value == nil:
		panicDamaged("it has no bucket %s", name)
	case native.Uint64(value) != 0:
		return w.page(native.Uint64(value))
	}
	return value[bucketHeader:]
}

// each calls yield for the readable keys of a bucket, until ctx is done. It returns how many pages are unreadable.
func (w *damagedFile) each(ctx context.Context, name []byte, yield func(k, v []byte)) (lost uint64) {
	var root page
	// Reading a damaged page panics, which survives catches.
	if !survives(func() { root = w.root(name) }) {
		return 1
	}
	// The walk starts at depth 0, with no pages visited.
	return w.walk(ctx, root, 0, make(map[uint64]bool), yield)
}

// walk calls yield for the readable keys below the page g, and returns how many pages it had to skip. Damaged pages may
// form a cycle, so depth is limited, and seen has the branches already entered.
func (w *damagedFile) walk(ctx context.Context, g page, depth int, seen map[uint64]bool, yield func(k, v []byte)) (lost uint64) {
	for i := 0; i < g.len() && ctx.Err() == nil; i++ {
		var child page
		switch {
		case g.isLeaf():
			yield(g.key(i), g.value(i))
		// This also loads child. A damaged page panics, which is caught here.
		case depth == maxDepth || seen[g.child(i)] || !survives(func() { child = w.validChild(g, i) }):
			lost++
		default:
			if !child.isLeaf() {
				seen[g.child(i)] = true
			}
			lost += w.walk(ctx, child, depth+1, seen, yield)
		}
	}
	return lost
}

// get returns the value of key in the named bucket, or nil. ok is false if a page on the way is damaged; the panic that
// this causes is caught.
func (w *damagedFile) get(name, key []byte) (value []byte, ok bool) {
	ok = survives(func() {
		g := w.root(name)
		if !g.isLeaf() {
			// The bucket's value begins with the id of its root page. A single read need not check the neighboring
			// pages.
			g = w.descend(native.Uint64(w.buckets[string(name)]), key, false)
		}
		// search returns the nearest element, which may have another key.
		if i := g.search(key); g.len() > 0 && bytes.Equal(g.key(i), key) {
			value = g.value(i)
		}
	})
	return value, ok
}

// state returns the state that w has saved, and whether that is readable.
func (w *damagedFile) state() (s state, ok bool) {
	if sealed, _ := w.get(bucketMeta, metaState); !unsealWithCRC(sealed, &s) {
		return state{}, false
	}
	return s, true
}

// readDamagedFile calls read with the damaged file at path. It reports false if the file cannot be opened, or if damage
// hides its list of buckets; the panic that this causes is caught.
func readDamagedFile(path string, read func(*damagedFile)) bool {
	handle, err := os.Open(path)
	if err != nil {
		return false
	}
	defer handle.Close()
	var w *damagedFile
	if !survives(func() { w = openDamagedFile(handle) }) {
		return false
	}
	read(w)
	return true
}

// wasSalvaging reports whether the damaged file at path says that a salvage into it was not over.
func wasSalvaging(path string) bool {
	var s state
	readDamagedFile(path, func(w *damagedFile) { s, _ = w.state() })
	return s.IsSalvaging
}

// asidePath returns the path to which a damaged file is moved. While an earlier damaged file is still being salvaged,
// it must not be overwritten, so a second name is used. Otherwise a file with the second name is removed, so that the
// coming salvage does not read it.
func (s *Store) asidePath(isSalvaging bool) string {
	first, second := filepath.Join(s.cfg.Dir, damagedName), filepath.Join(s.cfg.Dir, secondName)
	if isSalvaging && mayHaveData(first) {
		return second
	}
	_ = os.Remove(second) // It belongs to an earlier damage, if it exists.
	return first
}

// startSalvage begins to copy the readable entries of damaged files into f, in the background. end stops that, and
// waits.
func (s *Store) startSalvage(ctx context.Context, f *file) (end func()) {
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { s.salvage(ctx, f) })
	return func() { stop(); running.Wait() }
}

// salvage copies what is readable in the damaged files into f, which replaced them. If ctx ends first, the next file or
// the next start does it again. Only if nothing was lost does f claim to reach back as far as the old file.
func (s *Store) salvage(ctx context.Context, f *file) {
	var old state
	var lost uint64
	read := func(w *damagedFile) {
		// The Raft log has the newest changes. It comes first, so that no run appears queued that a node already has.
		s.salvageLog(ctx, w)
		old = s.salvageEntries(ctx, w)
		s.salvageKeys(ctx, w)
		lost += w.lost
	}
	if !readDamagedFile(filepath.Join(s.cfg.Dir, damagedName), read) {
		lost++
	}
	// A second file exists if the replacement was damaged too, before its salvage was over.
	if second := filepath.Join(s.cfg.Dir, secondName); mayHaveData(second) {
		readDamagedFile(second, read)
		// That file may have overwritten an earlier one of its name, so assume a loss.
		lost++
	}
	s.retryWrite(ctx, func(t *txn) error {
		if s.file.Load() != f { // The next file has a salvage of its own.
			return nil
		}
		t.state.IsSalvaging = false
		// Status reports this loss to the operator.
		t.state.SetAside = lost
		t.state.SetAsideAt = t.state.Clock.Now
		// Since is where a file's history begins, or zero if that is unknown. Each file has its own clock, so carry
		// over the length of time that the old one covered after expiry and eviction.
		if lost == 0 && old.Since != 0 {
			t.state.Since = t.state.Clock.Now.minus(old.Clock.Now.since(max(old.Since, old.Expired, old.Evicted)))
		}
		return nil
	})
	if ctx.Err() == nil && s.file.Load() == f {
		// Log: The readable records of the damaged file are now in the new one. `unreadable` counts the pages and
		// records that were lost.
		s.cfg.Logger.Info("damaged history is read", slog.Uint64("unreadable", lost))
	}
}

// retryWrite waits for the staged entries and for apply, which may be nil. It repeats that until it succeeds or ctx is
// done.
func (s *Store) retryWrite(ctx context.Context, apply func(*txn) error) {
	for ctx.Err() == nil && s.writeAndApply(ctx, nil, apply) != nil {
		_ = sleep.For(ctx, retryPause)
	}
}

// salvageLog copies the changes in the Raft log of w, which may not have been applied to its entries yet. It adds the
// number of unreadable log entries to w.lost.
func (s *Store) salvageLog(ctx context.Context, w *damagedFile) {
	sealed, ok := w.get(bucketMeta, metaLog)
	if ok && sealed == nil && w.buckets[string(bucketLog)] == nil { // It has never had a log.
		return
	}
	var l Log
	isKnown := unsealWithCRC(sealed, &l.LogState)
	if !isKnown {
		l = Log{} // So nothing counts as committed.
	}
	// Queued runs from uncommitted changes must wait for an operator's approval. The only member of a group is its own
	// majority, so its whole log is committed.
	if l.IsAlone() {
		l.Commit = l.Last
	}
	// A log entry is stored in pieces, whose keys begin with its 8-byte index. Each element joins those of one entry.
	var pieces [][]byte
	var index []byte
	lost := w.each(ctx, bucketLog, func(k, v []byte) {
		if index == nil || !bytes.HasPrefix(k, index) {
			index = bytes.Clone(k[:min(len(k), len(uint64Bytes(0)))])
			pieces = append(pieces, nil)
		}
		pieces[len(pieces)-1] = append(pieces[len(pieces)-1], v...)
	})
	found := make(map[uint64]bool)
	for _, sealed := range pieces {
		var e LogEntry
		if !unsealWithCRC(sealed, &e) {
			lost++
			continue
		}
		l.Entries = append(l.Entries, e)
		if e.Index > l.Applied && e.Index <= l.Last {
			found[e.Index] = true
		}
	}
	// The log's state says which entries must exist. That gives an exact count, even if whole pages are gone.
	if isKnown {
		lost = l.Last - l.Applied - uint64(len(found))
	}
	w.lost += lost
	for _, e := range l.unapplied() {
		// After a failure, e stays queued in memory. Wait until the disk has it.
		if s.stageThrottled(ctx, e) != nil {
			s.retryWrite(ctx, nil)
		}
	}
}

// salvageEntries copies the readable entries of a damaged file with their ages, and returns the state of that file. It
// counts losses in w. A valid-looking page can hide entries, so their number is also compared with other buckets.
func (s *Store) salvageEntries(ctx context.Context, w *damagedFile) (old state) {
	old, isKnown := w.state()
	// Ages are measured by the file's own clock, which is part of its state. Estimate that clock from the newest
	// entries if the state is damaged, or if it is not from the last transaction.
	if !isKnown || old.Tx != w.tx {
		var n latest
		w.each(ctx, bucketEntries, func(_, v []byte) { n.add(decode(nil, v)) })
		old.dateOldEntries(n, isKnown, s.cfg.Wall())
	}
	var seen uint64
	lostPages := w.each(ctx, bucketEntries, func(_, v []byte) {
		seen++
		e := decode(nil, v)
		if e == nil {
			w.lost++
			return
		}
		e.Age = old.ageOf(old.stampOf(e))
		if e.Record != nil {
			id := e.ID()
			// The body of a run, with its arguments and output, is stored apart. addBody fails if it is damaged, or is
			// missing although the entry says that it has one. An entry without a Stamp is of format 1, and
			// does not say that. So its body counts as lost whenever the lookup meets a damaged page (!ok).
			if sealed, ok := w.get(bucketBodies, id[:]); !ok && e.Stamp == 0 || !e.addBody(sealed) {
				e.Entry = *e.withDamagedBody()
			}
		}
		// After a failure, e stays queued in memory. Wait until the disk has it.
		if s.stageThrottled(ctx, &e.Entry) != nil {
			s.retryWrite(ctx, nil)
		}
	})
	w.lost += lostPages
	if had := w.leastEntries(ctx); had > seen {
		w.lost, w.lacksEntries = max(w.lost, had-seen), true
	}
	return old
}

// leastEntries returns a lower bound on how many entries w had before the damage. Each entry has one row in the bucket
// changes, and at most one in the bucket bodies. Malformed rows do not count.
func (w *damagedFile) leastEntries(ctx context.Context) uint64 {
	var changes, bodies uint64
	w.each(ctx, bucketChanges, func(k, v []byte) {
		if _, ok := changedID(k, v); ok {
			changes++
		}
	})
	w.each(ctx, bucketBodies, func(k, _ []byte) {
		if len(k) == len(identity.UUID{}) {
			bodies++
		}
	})
	return max(changes, bodies)
}

// salvageKeys finds idempotency keys in the index of a damaged file whose entries are lost. It stores a placeholder for
// each, so that the key stays taken and its work cannot run twice.
func (s *Store) salvageKeys(ctx context.Context, w *damagedFile) {
	// The entries were copied before this call, and w.lost counts what was unreadable.
	if w.lost == 0 {
		return
	}
	var rows [][]byte
	w.each(ctx, bucketIDs, func(k, _ []byte) {
		// Skip the rows of other indexes. A key's row is the byte byKey, a hash, and the id of the entry.
		if len(k) != len(indexRow(hashedKeyword(byKey, ""), maxID)) || string(k[:1]) != byKey {
			return
		}
		value, ok := w.get(bucketEntries, k[len(k)-len(maxID):])
		// An entry is lost if its page is unreadable (!ok) or it does not decode. An absent entry counts as lost only
		// if the file is known to lack some.
		mayHaveExisted := value != nil || w.lacksEntries
		if !ok || mayHaveExisted && decode(nil, value) == nil {
			rows = append(rows, bytes.Clone(k))
		}
		// Bound the size of a transaction.
		if len(rows) == maxWrites {
			s.retryWrite(ctx, blockKeys(rows))
			rows = nil
		}
	})
	s.retryWrite(ctx, blockKeys(rows))
}

// blockKeys returns a write that keeps idempotency keys taken although their entries are lost. Each of rows is a key's
// index row, which ends with the id of its entry. Unless the file has that entry, the write adds the row and a bare
// header. That reads as a damaged entry, whose key counts as taken, and is listed for repair.
func blockKeys(rows [][]byte) func(*txn) error {
	return func(t *txn) (err error) {
		for _, k := range rows {
			if id := k[len(k)-len(maxID):]; t.Bucket(bucketEntries).Get(id) == nil {
				t.damaged = append(t.damaged, Change{ID: identity.UUID(id)})
				err = cmp.Or(err, t.Bucket(bucketEntries).Put(id, header{}.bytes()), t.Bucket(bucketIDs).Put(k, []byte{}))
			}
		}
		return err
	}
}

// hasUnacceptedLoss reports whether the entries lost with a damaged file, which st.SetAside counts, must still be
// reported. That ends when they would have expired anyway, although a short age limit still leaves an hour to notice
// the report. It also ends when the operator accepts the loss by removing the damaged file.
func (s *Store) hasUnacceptedLoss(st *state) bool {
	if st.SetAside == 0 || st.Clock.Now.since(st.SetAsideAt) > max(s.cfg.Age, time.Hour) {
		return false
	}
	_, err := os.Stat(filepath.Join(s.cfg.Dir, damagedName))
	return err == nil
}
