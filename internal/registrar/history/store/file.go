package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/chans"
)

// FileName is the name of the file in the state directory.
const FileName = "history.db"

// releaseAfter is after how many reads of entries the mapped pages of the file are released. A large entry counts
// as several.
const releaseAfter = 256

// A file is an open database.
type file struct {
	db        *bolt.DB
	handle    *os.File // That of db.
	path      string
	temporary bool
	id        identity.UUID

	cfg       *Config
	missing   *missingSet     // Gets the entries that are unreadable.
	wake      chan<- struct{} // Signals the writer.
	fullSince moment          // When the disk became full, or zero. It belongs to the writer.
	needs     needsCache

	reads         atomic.Int64                // Of entries, since the pages were last released.
	fullDiskLimit atomic.Int64                // The limit that a full disk sets, or zero.
	broken        atomic.Pointer[brokenError] // Set once damage was met.
	isStuck       atomic.Bool                 // bbolt has panicked, and may hold its locks forever.

	mu     sync.Mutex // Guards what follows.
	state  state
	ticked time.Time   // When the clock of state was right.
	needed NeededBytes // It is replaced, and never changed.
}

// snapshot advances the file's clock to the present, and returns a copy of the file's state.
func (f *file) snapshot() state {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	// The clock counts whole milliseconds. The remainder is left for the next call.
	elapsed := now.Sub(f.ticked).Truncate(time.Millisecond)
	f.ticked = f.ticked.Add(elapsed)
	// The last argument is the largest jump of the wall clock that ages entries: a small part of the age limit, so that
	// a wrong clock cannot expire much.
	f.state.Clock = f.state.Clock.advance(moment(max(elapsed.Milliseconds(), 0)), f.cfg.Wall(), max(f.cfg.Age/30, minTrusted))
	return f.state
}

// minTrusted is the largest jump of the wall clock that counts with any Config.Age (S18).
const minTrusted = 5 * time.Minute

// setState replaces the state of f with that of a committed transaction. It keeps f's clock, which may have advanced
// since that transaction began.
func (f *file) setState(s state) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.Clock = f.state.Clock
	f.state = s
}

// A brokenError says that the structure of a file is damaged.
type brokenError struct{ why any }

func (e *brokenError) Error() string { return fmt.Sprintf("it is damaged: %v", e.why) }

// A newerError says that a later release has written a file. Its value is the format.
type newerError int64

func (e newerError) Error() string {
	return fmt.Sprintf("it has format %d of a later release, and this one reads format %d", int64(e), Format)
}

// recoverDamage calls do. If the file is damaged, a check or bbolt panics, or a read of the mapping faults; that is
// returned as an error. After that, the file counts as broken, and all further calls fail at once.
func (f *file) recoverDamage(do func() error) (err error) {
	if broken := f.broken.Load(); broken != nil {
		return broken
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if why := recover(); why != nil {
			broken, ok := why.(*brokenError)
			// The panic is not from one of our checks, so bbolt may still hold its locks, and must not be closed.
			if !ok {
				broken = &brokenError{why}
				f.isStuck.Store(true)
			}
			f.broken.Store(broken)
			chans.Signal(f.wake) // The writer replaces the file.
			err = broken
		}
	}()
	return do()
}

// openFile opens or creates the file in dir. If dir is empty, the file is temporary.
func (s *Store) openFile(dir string) (_ *file, err error) {
	f := &file{path: filepath.Join(dir, FileName), temporary: dir == "", cfg: &s.cfg, missing: &s.missing, wake: s.wake, ticked: time.Now()}
	// An empty file beside a damaged one is its unfinished replacement, and must not overwrite it.
	damaged := filepath.Join(dir, damagedName)
	if !f.temporary && isEmptied(f.path) && !mayHaveData(damaged) {
		return nil, &brokenError{"it is empty"}
	}
	if f.temporary {
		f.handle, err = os.CreateTemp("", "tandem-history-*")
	} else {
		f.handle, err = os.OpenFile(f.path, os.O_RDWR|os.O_CREATE, 0o600)
	}
	if err != nil {
		return nil, err
	}
	// An unlinked file vanishes however the process ends. Windows refuses to unlink an open file; f.path then stays
	// set, and close removes it.
	if f.path = f.handle.Name(); f.temporary && os.Remove(f.path) == nil {
		f.path = ""
	}
	info, err := f.handle.Stat()
	if err == nil {
		// If a damaged file was set aside in dir, a new file must salvage its entries.
		err = f.recoverDamage(func() error { return f.open(info, !f.temporary && (mayHaveData(damaged) || isEmptied(damaged))) })
	}
	if err == nil {
		return f, nil
	}
	_ = f.close() // The first error says more.
	// The file was empty before, so removing it loses nothing.
	if info != nil && info.Size() == 0 && !f.temporary {
		_ = os.Remove(f.path) // Half of a new file, as a full disk leaves it, would count as damaged.
	}
	return nil, err
}

// isEmptied reports whether the file at path exists without content, as some file systems leave it after a power cut.
func isEmptied(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() == 0
}

// open opens the database, and loads its state, or sets it up if it has no buckets. info describes the file before
// opening. replacesDamaged says that a new file must salvage a damaged one that was set aside. If one of bbolt's two
// meta pages is invalid, the last transaction may be lost, which the state records.
func (f *file) open(info fs.FileInfo, replacesDamaged bool) (err error) {
	validMetas := 2
	// bbolt trusts what it reads on opening, so validate that first. Damage causes a panic, which the caller recovers.
	if info.Size() > 0 {
		p, meta := readPages(f.handle, info.Size())
		p.checkStart(meta)
		validMetas = p.metas
	}
	f.db, err = bolt.Open(f.handle.Name(), 0o600, &bolt.Options{
		Timeout: time.Second, FreelistType: bolt.FreelistMapType, NoSync: f.temporary, NoGrowSync: f.temporary,
		OpenFile: func(string, int, os.FileMode) (*os.File, error) { return f.handle, nil },
	})
	if err != nil {
		// bbolt has several errors for invalid contents. So all count as damage, except a lock timeout and failed
		// system calls.
		if info.Size() > 0 && !errors.Is(err, bolterrors.ErrTimeout) && !isSystemError(err) {
			return &brokenError{err}
		}
		return err
	}
	isNew := false
	err = f.db.View(func(tx *bolt.Tx) error {
		t := &txn{Tx: tx, pages: mappedPages(tx)}
		root := bucket{tx.Cursor().Bucket(), t.pages}
		if first, _ := root.Cursor().First(); first == nil {
			isNew = true
			return nil
		}
		return f.loadMeta(t)
	})
	if err == nil && isNew {
		err = f.create(replacesDamaged)
	}
	f.state.MayLackLast = f.state.MayLackLast || validMetas < 2
	return err
}

// isSystemError reports whether err comes from a system call.
func isSystemError(err error) bool { return errors.As(err, new(syscall.Errno)) }

// loadMeta verifies that the file is a history in a known format with all required buckets, and loads its id and state.
func (f *file) loadMeta(t *txn) error {
	if t.Bucket(bucketMeta).bolt == nil {
		return &brokenError{"it is no history"}
	}
	if format := t.meta(metaFormat); format > Format {
		return newerError(format)
	}
	for _, name := range buckets {
		if t.Bucket(name).bolt == nil {
			return &brokenError{fmt.Sprintf("it has no bucket %s", name)}
		}
	}
	copy(f.id[:], t.Bucket(bucketMeta).Get(metaID))
	// On the first opening after a restore, the file lacks everything since its backup. So the history counts as
	// complete only from now, and the time since the restore (a jump of the clock) does not age its entries.
	if f.state = t.loadState(f.cfg.Wall()); f.state.IsRestored {
		now := f.snapshot().Clock.Now
		f.state.Since = now
		f.state.Clock.Jumps = nil
		f.state.IsRestored = false
	}
	return nil
}

// create sets up an empty file. replacesDamaged says that the entries of a damaged file must still be salvaged into it.
// The file has format 1 until it joins a Raft group.
func (f *file) create(replacesDamaged bool) error {
	now := f.cfg.Wall().UnixMilli()
	f.id = identity.New()
	// The file's own clock starts at firstMoment, far above zero, to leave room for older entries that are copied in.
	// Offset converts it to Unix milliseconds. The counts of runs cover all ids below Tallied, so the highest id says
	// that nothing is left to count.
	f.state = state{Clock: clock{Now: firstMoment, Offset: now - int64(firstMoment)}, Since: firstMoment, IsSalvaging: replacesDamaged, Tallied: maxID}
	return f.update(func(t *txn) error {
		for _, name := range buckets {
			if _, err := t.CreateBucket(name); err != nil {
				return err
			}
		}
		return errors.Join(t.setMeta(metaFormat, 1), t.setMeta(metaSince, now), t.Bucket(bucketMeta).Put(metaID, f.id[:]))
	})
}

// errFileFailed is the error of a read without a file.
var errFileFailed = errors.New("the file of the history cannot be read")

// read calls read in a read-only transaction. f is nil while the store has no usable file, which is an error.
func (f *file) read(read func(*txn)) error {
	if f == nil {
		return errFileFailed
	}
	return f.run(f.db.View, func(t *txn) error { read(t); return nil })
}

// view calls read in a read-only transaction. If the file is missing or fails, view calls read again with an empty
// transaction, so that the caller can still answer from memory. read must therefore be repeatable.
func (f *file) view(read func(*txn)) {
	if f.read(read) != nil {
		read(new(txn))
	}
}

// errUnchanged ends an update that has nothing to write.
var errUnchanged = errors.New("unchanged")

// update calls write in a transaction, and saves the file's state with it. The change is on disk when update returns
// nil. write may return errUnchanged to roll back without an error, which saves a sync.
func (f *file) update(write func(*txn) error) error {
	var next state
	err := f.run(f.db.Update, func(t *txn) error {
		// Validate the free list, which the commit reads, and add the buckets that the file lacks.
		if err := t.prepare(); err != nil {
			return err
		}
		if err := write(t); err != nil {
			return err
		}
		if err := t.saveUsage(); err != nil {
			return err
		}
		// By this id, the next start sees whether the state is that of the last transaction.
		t.state.Tx = t.ID()
		next = t.state
		return t.Bucket(bucketMeta).Put(metaState, sealWithCRC(next))
	})
	if err == nil {
		f.setState(next)
	} else if !errors.Is(err, errUnchanged) {
		return err
	}
	return nil
}

// prepare checks the list of free pages, which a commit reads, and adds the buckets that the file lacks.
func (t *txn) prepare() error {
	// The first two pages are bbolt's meta pages. That of the previous transaction points to the current free list.
	for at := int64(0); at <= t.pages.size; at += t.pages.size {
		if meta := t.pages.read(at, metaLength); native.Uint64(meta[metaTx:]) == uint64(t.ID()-1) {
			// This panics if the list is damaged.
			t.pages.freelist(meta)
		}
	}
	for _, name := range laterBuckets {
		if t.Bucket(name).bolt == nil {
			if _, err := t.CreateBucket(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// run calls do in a transaction from begin, and turns panics from a damaged file into errors. Afterwards, it records
// the unreadable entries for repair, and releases the mapped pages if enough were read, to keep resident memory low.
func (f *file) run(begin func(func(*bolt.Tx) error) error, do func(*txn) error) error {
	t := new(txn)
	err := f.recoverDamage(func() error {
		return begin(func(tx *bolt.Tx) error {
			t.Tx = tx
			t.pages = mappedPages(tx)
			t.state = f.snapshot()
			// Recover inside the transaction too. If bbolt saw the panic, it would read the damaged file again to roll
			// back.
			return f.recoverDamage(func() error { return do(t) })
		})
	})
	// true marks an entry as damaged, rather than dropped before it was written.
	for _, c := range t.damaged {
		f.missing.add(c.ID, c.Version, true)
	}
	// Bytes are converted to reads, so that either releaseAfter reads or maxBytes bytes cause a release.
	if f.reads.Add(int64(t.reads+t.bytesRead/(maxBytes/releaseAfter))) >= releaseAfter {
		f.release()
	}
	return err
}

// release takes the pages of the file out of the resident memory of the process. They stay in the cache of the system,
// which drops them when it needs the room. Otherwise the process would seem to grow to the size of the file.
func (f *file) release() {
	// Restart the count of reads that triggers the next release.
	f.reads.Store(0)
	_ = f.recoverDamage(func() error { // A failure shows at the next read.
		// The transaction keeps the mapping in place.
		return f.db.View(func(tx *bolt.Tx) error { releasePages(f.db.Info().Data, tx.Size()); return nil })
	})
}

// used returns how many bytes of the file are in use. FreeAlloc of bbolt would not do: it is zero until the first
// write.
func (f *file) used(t *txn) int64 {
	stats := f.db.Stats()
	return t.Size() - int64(stats.FreePageN+stats.PendingPageN)*t.pages.size - t.reserve()
}

// close closes the file, also if opening it has failed.
func (f *file) close() (err error) {
	// After a panic inside bbolt (isStuck), its Close could wait forever for a lock.
	if f.db == nil || f.isStuck.Load() {
		_ = f.handle.Close() // bbolt may have closed it.
	} else {
		err = f.db.Close()
	}
	// The path is empty if the temporary file was already unlinked when it was opened.
	if f.temporary && f.path != "" {
		err = errors.Join(err, os.Remove(f.path))
	}
	return err
}
