// Package store keeps the history of one registrar in a bbolt file: runs, events of cancels, and claims of keys.
//
// A new entry waits in memory until the store's one goroutine has written it, together with the others that wait.
// Readers see it from the start. If the file cannot be written, the newest entries stay in memory, so a full disk costs
// history and nothing else.
//
// Entries with the same id merge by their versions (entry.go), in any order. The file numbers its changes, so another
// registrar can ask for those after the last one that it has seen (changes.go). format.go describes the file, and
// terms.go its indexes. find.go reads, write.go writes, and file.go opens the file and survives its damage.
package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

// Defaults and limits of a [Config].
const (
	DefaultAge           = 30 * 24 * time.Hour
	DefaultSize          = 2 << 30
	DefaultTemporarySize = 128 << 20 // The directory for temporary files may be in memory.
	MinSize              = 16 << 20
)

// A Config says where a store keeps its entries, and how many.
type Config struct {
	// Dir is the directory of the file. If empty, the file is temporary and ends with the process.
	Dir string
	// Age is how long an entry is kept. If zero, DefaultAge.
	Age time.Duration
	// Size is how many bytes the file may use. If zero, DefaultSize or DefaultTemporarySize.
	Size int64
	// Logger gets failures of the file. If nil, nothing is logged.
	Logger *slog.Logger
}

// A Store holds entries. It is safe for concurrent use.
type Store struct {
	cfg     Config
	file    atomic.Pointer[file] // Nil while there is none.
	opened  time.Time
	wake    chan struct{} // Signals the writer.
	stop    context.CancelFunc
	writing sync.WaitGroup

	mu      sync.Mutex // Guards what follows.
	queue   []write    // What the writer has yet to do, the oldest first.
	size    int        // Bytes of the entries in queue.
	waiting map[identity.UUID]*waiter
	failure error  // Why the last write has failed, or nil.
	refusal error  // Why a temporary file is used in place of that in cfg.Dir, or nil.
	dropped uint64 // How many entries were never written.
}

// A waiter is what the queue has of one id.
type waiter struct {
	merged *Entry
	writes int // How many elements of the queue have that id.
}

// Open opens the store. It cannot fail: without a usable file, the store keeps what fits into memory, and
// [Store.Status] says why. The caller must close it.
func Open(cfg Config) *Store {
	cfg.Age = cmp.Or(cfg.Age, DefaultAge)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Store{cfg: cfg, opened: time.Now(), wake: make(chan struct{}, 1), waiting: make(map[identity.UUID]*waiter)}
	_, err := s.usableFile()
	s.settle(err)
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.writing.Go(func() { s.run(ctx) })
	return s
}

// Close writes what waits, and closes the file.
func (s *Store) Close() error {
	s.stop()
	s.writing.Wait()
	if f := s.file.Swap(nil); f != nil {
		return f.close()
	}
	return nil
}

// usableFile returns the file. It opens one if there is none, or if the last one has turned out to be broken. Only
// Open and the writer call it.
func (s *Store) usableFile() (f *file, err error) {
	path := filepath.Join(s.cfg.Dir, FileName)
	switch f = s.file.Load(); {
	case f == nil:
		f, err = openFile(s.cfg.Dir)
	case f.broken.Load() == nil:
		return f, nil
	case f.temporary:
		_ = s.file.Swap(nil).close() // It is of no use any more.
		f, err = openFile("")
	default:
		_ = s.file.Swap(nil).close()
		f, err = nil, f.broken.Load()
	}
	if errors.As(err, new(*brokenError)) && s.cfg.Dir != "" {
		s.cfg.Logger.Error("history is damaged, and begins anew", slog.String("file", path), slog.String("moved_to", path+".damaged"), slog.Any("error", err))
		if err = os.Rename(path, path+".damaged"); err == nil {
			f, err = openFile(s.cfg.Dir)
		}
	}
	if errors.As(err, new(newerError)) {
		s.cfg.Logger.Error("history is of a later release, and is not used", slog.String("file", path), slog.Any("error", err))
		s.mu.Lock()
		s.refusal = fmt.Errorf("%s is not used: %w; update the registrar, or move the file away", path, err)
		s.mu.Unlock()
		f, err = openFile("")
	}
	s.file.Store(f)
	return f, err
}

// limit returns how many bytes f may use.
func (s *Store) limit(f *file) int64 {
	if f.temporary {
		return cmp.Or(s.cfg.Size, DefaultTemporarySize)
	}
	return cmp.Or(s.cfg.Size, DefaultSize)
}

// A Status describes a store.
type Status struct {
	ID      identity.UUID // Of the file. It changes when the store begins anew.
	Lasts   bool          // The file outlives the process.
	Oldest  time.Time     // How far back the entries reach.
	Bytes   int64         // How much of the file is in use.
	Dropped uint64        // How many entries were never written.
	Lost    uint64        // How many were dropped, damaged or set aside, and have not been copied back.
	Short   bool          // The limit on the size has removed records that are younger than Config.Age.
	Evicted uint64        // How many entries it has removed.
	Failure error         // Why nothing can be written now, or nil.
	Problem error         // That, or anything else that an operator should mend.
}

// Status returns the state of s.
func (s *Store) Status() Status {
	s.mu.Lock()
	status := Status{Oldest: s.opened.UTC(), Dropped: s.dropped, Lost: s.dropped, Failure: s.failure, Problem: cmp.Or(s.failure, s.refusal)}
	s.mu.Unlock()
	f := s.file.Load()
	f.view(func(t *txn) {
		if t.Tx != nil {
			status.ID, status.Lasts, status.Bytes = f.id, !f.temporary, f.used(t)
			status.Oldest = time.UnixMilli(max(t.meta(metaSince), t.meta(metaFloor))).UTC()
		}
	})
	if f != nil && f.damaged.Load() && status.Problem == nil {
		status.Problem = fmt.Errorf("some records in %s are damaged, and count as missing; check the disk", f.handle.Name())
	}
	return status
}
