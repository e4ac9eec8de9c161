package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/tandem-actors/tandem/identity"
)

// FileName is the name of the file in the state directory.
const FileName = "history.db"

// releaseAfter is after how many reads of entries the mapped pages of the file are released.
const releaseAfter = 256

// A file is an open database.
type file struct {
	db        *bolt.DB
	handle    *os.File // That of db.
	path      string
	temporary bool
	id        identity.UUID

	reads   atomic.Int64                // Of entries, since the pages were last released.
	damaged atomic.Bool                 // An entry was unreadable.
	broken  atomic.Pointer[brokenError] // Set once bbolt has panicked. It may then hold its locks forever.
}

// A brokenError says that the structure of a file is damaged.
type brokenError struct{ why any }

func (e *brokenError) Error() string { return fmt.Sprintf("it is damaged: %v", e.why) }

// A newerError says that a later release has written a file. Its value is the format.
type newerError int64

func (e newerError) Error() string {
	return fmt.Sprintf("it has format %d of a later release, and this one reads format %d", int64(e), Format)
}

// guard calls do. If the file is damaged, bbolt panics or reads beyond the mapping; guard returns that as an error.
func (f *file) guard(do func() error) (err error) {
	if broken := f.broken.Load(); broken != nil {
		return broken
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if why := recover(); why != nil {
			broken := &brokenError{why}
			f.broken.Store(broken)
			err = broken
		}
	}()
	return do()
}

// openFile opens or creates the file in dir. If dir is empty, the file is temporary.
func openFile(dir string) (_ *file, err error) {
	f := &file{path: filepath.Join(dir, FileName), temporary: dir == ""}
	if f.temporary {
		f.handle, err = os.CreateTemp("", "tandem-history-*")
	} else {
		f.handle, err = os.OpenFile(f.path, os.O_RDWR|os.O_CREATE, 0o600)
	}
	if err != nil {
		return nil, err
	}
	// Without a name, the file ends with the process, however that ends. Windows refuses this, so close tries again.
	if f.path = f.handle.Name(); f.temporary && os.Remove(f.path) == nil {
		f.path = ""
	}
	info, err := f.handle.Stat()
	if err == nil {
		err = f.guard(func() error { return f.open(info) })
	}
	if err == nil {
		return f, nil
	}
	_ = f.close() // The first error says more.
	if info != nil && info.Size() == 0 && !f.temporary {
		_ = os.Remove(f.path) // Half of a new file, as a full disk leaves it, would count as damaged.
	}
	return nil, err
}

// open opens the database, and checks it or sets it up. info describes the file as it was before.
func (f *file) open(info fs.FileInfo) (err error) {
	f.db, err = bolt.Open(f.handle.Name(), 0o600, &bolt.Options{
		Timeout: time.Second, FreelistType: bolt.FreelistMapType, NoSync: f.temporary, NoGrowSync: f.temporary,
		OpenFile: func(string, int, os.FileMode) (*os.File, error) { return f.handle, nil },
	})
	switch {
	case err == nil:
	// bbolt has several errors for bytes that are no database. Failures of the system are not among them.
	case info.Size() > 0 && !errors.Is(err, bolterrors.ErrTimeout) && !isSystemError(err):
		return &brokenError{err}
	default:
		return err
	}
	isNew := false
	err = f.db.View(func(tx *bolt.Tx) error {
		if info.Size() > 0 && tx.Size() > info.Size() {
			return &brokenError{"its end is missing"}
		}
		first, _ := tx.Cursor().First()
		if isNew = first == nil; isNew {
			return nil
		}
		return f.check(&txn{Tx: tx})
	})
	if err != nil || !isNew {
		return err
	}
	return f.db.Update(func(tx *bolt.Tx) error { return f.create(&txn{Tx: tx}) })
}

// isSystemError reports whether err comes from a system call.
func isSystemError(err error) bool { return errors.As(err, new(syscall.Errno)) }

// check reads the format and the id of the file.
func (f *file) check(t *txn) error {
	if t.Bucket(bucketMeta) == nil {
		return &brokenError{"it is no history"}
	}
	if format := t.meta(metaFormat); format > Format {
		return newerError(format)
	}
	for _, name := range buckets {
		if t.Bucket(name) == nil {
			return &brokenError{fmt.Sprintf("it has no bucket %s", name)}
		}
	}
	copy(f.id[:], t.Bucket(bucketMeta).Get(metaID))
	return nil
}

// create sets up an empty file.
func (f *file) create(t *txn) error {
	for _, name := range buckets {
		if _, err := t.CreateBucket(name); err != nil {
			return err
		}
	}
	f.id = identity.New()
	return errors.Join(t.setMeta(metaFormat, Format), t.setMeta(metaSince, time.Now().UnixMilli()), t.Bucket(bucketMeta).Put(metaID, f.id[:]))
}

// view reads the file. If f is nil or fails, read gets a txn without entries; it must be prepared for a second call.
func (f *file) view(read func(*txn)) {
	if f == nil || f.run(f.db.View, func(t *txn) error { read(t); return nil }) != nil {
		read(new(txn))
	}
}

// errUnchanged ends an update that has nothing to write.
var errUnchanged = errors.New("unchanged")

// update changes the file in one transaction, which is on disk when it returns nil.
func (f *file) update(write func(*txn) error) error {
	if err := f.run(f.db.Update, write); !errors.Is(err, errUnchanged) {
		return err
	}
	return nil
}

// run calls do in a transaction that begin makes.
func (f *file) run(begin func(func(*bolt.Tx) error) error, do func(*txn) error) error {
	t := new(txn)
	err := f.guard(func() error {
		return begin(func(tx *bolt.Tx) error { t.Tx = tx; return do(t) })
	})
	if t.damaged > 0 {
		f.damaged.Store(true)
	}
	if f.reads.Add(int64(t.reads)) >= releaseAfter {
		f.release()
	}
	return err
}

// release takes the pages of the file out of the resident memory of the process. They stay in the cache of the system,
// which drops them when it needs the room. Otherwise the process would seem to grow to the size of the file.
func (f *file) release() {
	f.reads.Store(0)
	_ = f.guard(func() error { // A failure shows at the next read.
		// The transaction keeps the mapping in place.
		return f.db.View(func(tx *bolt.Tx) error { releasePages(f.db.Info().Data, tx.Size()); return nil })
	})
}

// used returns how many bytes of the file are in use.
func (f *file) used(t *txn) int64 { return t.Size() - int64(f.db.Stats().FreeAlloc) }

// close closes the file, also if opening it has failed.
func (f *file) close() (err error) {
	if f.db == nil || f.broken.Load() != nil {
		_ = f.handle.Close() // bbolt may have closed it.
	} else {
		err = f.db.Close()
	}
	if f.temporary && f.path != "" {
		err = errors.Join(err, os.Remove(f.path))
	}
	return err
}
