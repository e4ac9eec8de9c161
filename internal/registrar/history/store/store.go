package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// Defaults and limits of a [Config].
const (
	// Limit (history): Age of records: {}. Older ones are removed. Setting: `--history-age`.
	DefaultAge = 30 * 24 * time.Hour
	// Limit (history): Size of the history: {bytes}, or {DefaultTemporarySize bytes} without `--state-dir`. Routine
	// records go first, then those of the owner who uses most. Open runs and keys stay. Setting: `--history-size`.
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
	// Wall reads the wall clock. If nil, it is [time.Now].
	Wall func() time.Time
	// OnEnd gets each run whose first end the file has taken from [Store.Put] or [Store.StageOwn]. It may be nil, and must
	// not block.
	OnEnd func(*journal.Run)
	// BeforeWrite is called before each round of the writer, unless it is nil. Tests make a slow disk with it.
	BeforeWrite func()
}

// A Store holds entries. It is safe for concurrent use.
type Store struct {
	cfg     Config
	file    atomic.Pointer[file] // Nil while there is none.
	opened  time.Time
	wake    chan struct{} // Signals the writer.
	stop    context.CancelFunc
	writing sync.WaitGroup // The writer.
	missing missingSet
	hadFile atomic.Bool // It has had a file since it was opened.

	evictedCalls atomic.Uint64

	mu             sync.Mutex // Guards what follows.
	queue          []write    // What the writer has yet to do, the oldest first.
	queuedBytes    int        // Bytes of the entries in queue.
	unwrittenByID  map[identity.UUID]unwrittenEntry
	unwrittenKeys  map[journal.Hash]int // How many writes in queue name each idempotency key. It may be nil.
	failure        error                // Why the last write has failed, or nil.
	newerFormatErr error                // Why a temporary file is used in place of that in cfg.Dir, or nil.
	dropped        uint64               // How many entries were never written.
}

// An unwrittenEntry is what the queue has of one id.
type unwrittenEntry struct {
	merged *Entry
	writes int // How many writes have that id.
}

// Open opens the store. It cannot fail: without a usable file, the store keeps what fits into memory, and
// [Store.Status] says why. The caller must close it.
func Open(cfg Config) *Store {
	cfg.Age = cmp.Or(cfg.Age, DefaultAge)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Wall == nil {
		cfg.Wall = time.Now
	}
	s := &Store{cfg: cfg, opened: cfg.Wall(), wake: make(chan struct{}, 1), unwrittenByID: make(map[identity.UUID]unwrittenEntry)}
	// Open the file now, so that reads work at once. After a failure, the writer tries again.
	_, err := s.usableFile()
	s.recordWriteResult(err)
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop
	s.writing.Go(func() { s.run(ctx) })
	return s
}

// Close stops the writer, which first writes the queued entries, and closes the file if there is one.
func (s *Store) Close() error {
	s.stop()
	s.writing.Wait()
	if f := s.file.Swap(nil); f != nil {
		// The file keeps its own time, by which entries age, and even an empty update saves it. If that fails, entries
		// only seem younger after the next start.
		_ = f.update(func(*txn) error { return nil })
		return f.close()
	}
	return nil
}

// usableFile returns the file. It opens one if there is none, or if the last one has turned out to be broken. Only Open
// and the writer call it. A damaged file is moved aside to be salvaged, unless it is temporary. A file of a later
// release is left untouched, and a temporary one is used instead.
func (s *Store) usableFile() (f *file, err error) {
	path, isSalvaging := filepath.Join(s.cfg.Dir, FileName), false
	switch f = s.file.Load(); {
	case f == nil:
		f, err = s.openFile(s.cfg.Dir)
	case f.broken.Load() == nil:
		return f, nil
	// The empty directory name asks for a new temporary file.
	case f.temporary:
		_ = s.file.Swap(nil).close() // It is of no use any more.
		f, err = s.openFile("")
	// The file in the directory is damaged. Its error leads to the replacement below.
	default:
		_ = s.file.Swap(nil).close()
		isSalvaging = f.snapshot().IsSalvaging
		err = f.broken.Load()
		f = nil
	}
	if errors.As(err, new(*brokenError)) && s.cfg.Dir != "" {
		// If an earlier damaged file was still being salvaged into this one, it must not be overwritten. isSalvaging
		// tells that for a file that was open, and wasSalvaging for one that failed to open.
		aside := s.asidePath(isSalvaging || wasSalvaging(path))
		// Log: The registrar has moved the file to `moved_to`, reads what it can from there, and copies the rest from
		// other registrars. Check the disk.
		s.cfg.Logger.Error("history is damaged, and begins anew", slog.String("file", path), slog.String("moved_to", aside), slog.Any("error", err))
		if err = os.Rename(path, aside); err == nil {
			f, err = s.openFile(s.cfg.Dir)
		}
	}
	if errors.As(err, new(newerError)) {
		// Log: The registrar leaves the file alone, and uses a temporary one. Update it, or move the file away.
		s.cfg.Logger.Error("history is of a later release, and is not used", slog.String("file", path), slog.Any("error", err))
		s.mu.Lock()
		s.newerFormatErr = fmt.Errorf("%s is not used: %w; update the registrar, or move the file away", path, err)
		s.mu.Unlock()
		f, err = s.openFile("")
	}
	if f != nil {
		// From now on entries may exist on disk, even while no file is open.
		s.hadFile.Store(true)
	}
	s.file.Store(f)
	return f, err
}

// hasFile reports whether entries may exist on disk, even if none can be read now: a file was open earlier, or the
// directory has a current or a damaged one.
func (s *Store) hasFile() bool {
	if s.hadFile.Load() {
		return true
	}
	return s.cfg.Dir != "" && (mayHaveData(filepath.Join(s.cfg.Dir, FileName)) || mayHaveData(filepath.Join(s.cfg.Dir, damagedName)))
}

// mayHaveData reports false if the file at path is surely absent or empty.
func mayHaveData(path string) bool {
	info, err := os.Stat(path)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
	}
	return info.Size() > 0
}

// limit returns how many bytes f may use: the configured size or its default, but at most the ceiling that a full disk
// sets. That ceiling is zero while the disk has room.
func (s *Store) limit(f *file) int64 {
	limit := cmp.Or(s.cfg.Size, DefaultSize)
	if f.temporary {
		limit = cmp.Or(s.cfg.Size, DefaultTemporarySize)
	}
	return min(limit, cmp.Or(f.fullDiskLimit.Load(), limit))
}
