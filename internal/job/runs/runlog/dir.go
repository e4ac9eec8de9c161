// Package runlog keeps the output of runs in a directory, within a bound, so that it outlasts the node's memory and the
// node's restart.
//
// # Format
//
// The output of a run is cut into segments. The file ID.FIRST.log holds one segment: ID is the id of the run, and FIRST
// is the number of the segment's first frame. The file ID.0.log says how the run has ended. Each file begins with the
// line "tandem run log 1", in which 1 is the version. Package manager defines what follows. A crash or a full disk may
// cut a file short, and the bound removes whole files, so readers must expect both.
//
// Files with other names are left alone.
package runlog

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
)

const (
	header = "tandem run log 1\n"
	suffix = ".log"

	// DefaultSize is how many bytes the logs of a node may take, unless another size is set.
	// Limit (runs): Logs of runs on a node: {bytes}, in {maxFiles} files. The oldest are removed. Setting:
	// `limits.run_log_size`.
	DefaultSize = 10 << 30
	// MinSize is the least size that holds a few segments.
	MinSize = 4 * segmentSize

	segmentSize = 1 << 20 // A segment ends with the frame that reaches this size. Readers load whole segments.
	maxFiles    = 200_000 // Bounds the memory of the index.
	diskBlock   = 4 << 10 // Each file counts with this much more, which is about what it wastes on disk.

	retryPause = time.Second // How long a run drops its output after a write has failed.
	warnPause  = time.Minute // The shortest time between two warnings.
)

// A Dir is a directory of logs. It is safe for concurrent use, but only one process may use the directory.
type Dir struct {
	path string
	size int64
	log  *slog.Logger

	mu     sync.Mutex // Guards what follows. It is not held while files are read or written.
	logs   map[identity.UUID]*runLog
	open   []*runLog // The logs that have a Writer.
	closed []*runLog // The others, the oldest first.
	used   int64
	files  int
	warned time.Time
}

// A runLog lists the files of one run.
type runLog struct {
	id    identity.UUID
	files []file // In the order in which they were written, which is also the order in which they are removed.
	used  int64
}

// A file is a segment or, if first is 0, the end.
type file struct {
	first uint64
	size  int64
}

// Open opens the directory at path, which it creates if need be. The directory holds the output of runs, as one log of
// several files for each run. Together the logs take at most size bytes. Other files are ignored.
func Open(path string, size int64, log *slog.Logger) (*Dir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	d := &Dir{path: path, size: size, log: log, logs: make(map[identity.UUID]*runLog)}
	written := make(map[identity.UUID]int64)
	for _, entry := range entries {
		id, first, ok := parseName(entry.Name())
		if info, err := entry.Info(); ok && err == nil && info.Mode().IsRegular() {
			if d.logs[id] == nil {
				d.logs[id] = &runLog{id: id}
			}
			d.add(d.logs[id], first, info.Size())
			written[id] = max(written[id], info.ModTime().UnixNano())
		}
	}
	// No log has a writer yet, so all are closed. The oldest is first. A chosen id has no time, so ids only break ties.
	d.closed = slices.SortedFunc(maps.Values(d.logs), func(a, b *runLog) int {
		return cmp.Or(cmp.Compare(written[a.id], written[b.id]), bytes.Compare(a.id[:], b.id[:]))
	})
	for _, l := range d.closed {
		// Sort the files in the order of writing, which is also that of removal. first is the number of a file's first
		// frame of output, or 0 for the file with the run's end. Subtracting 1 wraps 0 around, so that file sorts last.
		slices.SortFunc(l.files, func(a, b file) int { return cmp.Compare(a.first-1, b.first-1) })
	}
	// An empty update removes the files that exceed the bounds.
	d.update(func() {})
	return d, nil
}

// name returns the path of a file.
func (d *Dir) name(id identity.UUID, first uint64) string {
	return filepath.Join(d.path, fileName(id, first))
}

func fileName(id identity.UUID, first uint64) string {
	return fmt.Sprintf("%v.%d%s", id, first, suffix)
}

// parseName extracts the run's id and the number of the first frame from the name of a log file. ok is false unless
// this package would write exactly that name, so that other files are left alone.
func parseName(name string) (id identity.UUID, first uint64, ok bool) {
	run, number, _ := strings.Cut(strings.TrimSuffix(name, suffix), ".")
	first, err := strconv.ParseUint(number, 10, 64)
	return id, first, err == nil && id.UnmarshalText([]byte(run)) == nil && name == fileName(id, first)
}

// add counts size more bytes for a file of l, which is its last one or a new one. d.mu is held. first, the number of
// its first frame, identifies the file. A new file costs an extra diskBlock, which is about what it wastes on disk.
func (d *Dir) add(l *runLog, first uint64, size int64) {
	if len(l.files) == 0 || l.files[len(l.files)-1].first != first {
		l.files, size = append(l.files, file{first: first}), size+diskBlock
		d.files++
	}
	l.files[len(l.files)-1].size += size
	l.used += size
	d.used += size
}

// update calls change with d.mu held, and then removes files until the rest is within the bounds.
func (d *Dir) update(change func()) {
	var excess []string
	d.mu.Lock()
	for change(); d.used > d.size || d.files > maxFiles; {
		// victim picks the log that loses its oldest file. It is nil if all remaining files are being written.
		l := d.victim()
		if l == nil {
			break
		}
		excess = append(excess, d.name(l.id, l.files[0].first))
		l.used, d.used = l.used-l.files[0].size, d.used-l.files[0].size
		l.files, d.files = l.files[1:], d.files-1
	}
	d.mu.Unlock()
	for _, name := range excess {
		if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			d.warn(err)
		}
	}
}

// victim returns the log that loses its oldest file, or nil if all files are being written. That is the oldest closed
// log, unless a running one has more than half of all space: so one run cannot push out the logs of all others. d.mu is
// held.
func (d *Dir) victim() *runLog {
	// First forget the closed logs that have lost all their files.
	for len(d.closed) > 0 && len(d.closed[0].files) == 0 {
		delete(d.logs, d.closed[0].id)
		d.closed = d.closed[1:]
	}
	var largest *runLog
	for _, l := range d.open {
		// The last file of an open log is being written, and cannot be removed.
		if len(l.files) > 1 && (largest == nil || l.used > largest.used) {
			largest = l
		}
	}
	if len(d.closed) > 0 && (largest == nil || largest.used <= d.size/2) {
		return d.closed[0]
	}
	return largest
}

// warn logs err, unless there has just been a warning.
func (d *Dir) warn(err error) {
	d.mu.Lock()
	isDue := d.warned.IsZero() || time.Since(d.warned) >= warnPause
	if isDue {
		d.warned = time.Now()
	}
	d.mu.Unlock()
	if isDue {
		// Log: The node cannot write or read a file in `--run-log-dir`. Check the disk.
		d.log.Warn("logs of runs are incomplete; the runs go on", slog.String("directory", d.path), slog.String("error", err.Error()))
	}
}

// Segments returns the number of the first frame in each of the files (segments) that hold a run's output, in order. ok
// is false if the run has no file. A nil Dir has none.
func (d *Dir) Segments(id identity.UUID) (firsts []uint64, ok bool) {
	if d == nil {
		return nil, false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	l := d.logs[id]
	if l == nil {
		return nil, false
	}
	for _, f := range l.files {
		// File 0 holds the run's end, and is no segment.
		if f.first > 0 {
			firsts = append(firsts, f.first)
		}
	}
	return firsts, len(l.files) > 0
}

// Read returns the content of the run's log file that begins with frame first. If first is 0, it returns the run's end,
// as passed to [Writer.Close]. It returns nil if the file is missing, or has another version.
func (d *Dir) Read(id identity.UUID, first uint64) []byte {
	data, err := os.ReadFile(d.name(id, first))
	rest, ok := bytes.CutPrefix(data, []byte(header))
	// A file that a crash cut short within its header, or that was removed to make room, is expected and not logged.
	if !ok && len(data) >= len(header) {
		err = fmt.Errorf("%s does not begin with %q: it is damaged, or of a later release", fileName(id, first), header)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		d.warn(err)
	}
	if !ok {
		return nil
	}
	return rest
}

// Size returns the size of the log file of a run that begins with frame first, or of the file with the run's end if
// first is 0. That includes the short header. It is zero if the file is missing or d is nil.
func (d *Dir) Size(id identity.UUID, first uint64) int {
	if d == nil {
		return 0
	}
	info, err := os.Stat(d.name(id, first))
	if err != nil {
		return 0
	}
	return int(info.Size())
}

// ReadPart returns size bytes of the log file of a run that begins with frame first. offset counts from the end of the
// header. It returns nil after any error. A missing file is not logged, because files are removed to make room.
func (d *Dir) ReadPart(id identity.UUID, first uint64, offset, size int) []byte {
	data := make([]byte, size)
	f, err := os.Open(d.name(id, first))
	if err == nil {
		defer f.Close()
		_, err = f.ReadAt(data, int64(len(header)+offset))
	}
	if err == nil {
		return data
	}
	if !errors.Is(err, os.ErrNotExist) {
		d.warn(err)
	}
	return nil
}
