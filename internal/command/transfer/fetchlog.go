package transfer

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/job/archive"
)

// A JobID identifies a job of a batch.
type JobID = [16]byte

// A Result is a file or a link that a job of a batch has fetched.
type Result struct {
	Path string // Relative if it is below the working directory.
	// Sum is its content. It is zero if a local edit has kept the name, see F2.
	Sum archive.Sum
	// Base is what the job was sent under that name, and Was what the name had before the batch first fetched to it.
	Base, Was archive.Sum
	// While the local file has this size and time, it need not be read.
	Size, ModTime int64
}

// isCopy reports whether the job has not touched the file.
func (r *Result) isCopy() bool { return r.Sum == r.Base }

// A FetchLog knows what the jobs of a batch have fetched. It is safe for concurrent use.
type FetchLog struct {
	// Record stores a result for later commands. It is called just before the file gets its name. If it is nil, the
	// FetchLog remembers nothing.
	Record func(JobID, Result) error

	since time.Time // When the command began.
	here  string    // The real working directory, with a separator at its end.

	own    Own
	ownDir string              // As in a Path.
	ends   map[JobID]time.Time // See [FetchLog.EndedAt].

	mu      sync.Mutex // Also held while a file gets its name.
	results map[string]*holding
	dirs    map[string]sighting
	shared  map[fileID]fs.FileInfo // Files with several names, before they lost one.
}

// A holding is the latest result at a path.
type holding struct {
	Result
	job    JobID
	isHeld bool // The job is done, or belongs to this command.
}

// NewFetchLog returns an empty FetchLog for a command that begins now.
func NewFetchLog() *FetchLog {
	return &FetchLog{
		since: time.Now(), here: realPath(".") + string(filepath.Separator), results: make(map[string]*holding), ends: make(map[JobID]time.Time),
		dirs: make(map[string]sighting), shared: make(map[fileID]fs.FileInfo),
	}
}

// realPath returns the absolute path of a directory, as far as possible without links.
func realPath(dir string) string {
	if resolved, err := filepath.EvalSymlinks(dir); err == nil {
		dir = resolved
	}
	if filepath.IsAbs(dir) {
		return dir
	}
	here, _ := os.Getwd() // Without it, no relative path works either.
	if resolved, err := filepath.EvalSymlinks(here); err == nil {
		here = resolved
	}
	return filepath.Join(here, dir)
}

// path returns the Path of a Result with that name below a real directory.
func (l *FetchLog) path(dir, name string) string {
	return strings.TrimPrefix(filepath.Join(dir, filepath.FromSlash(name)), l.here)
}

// Own describes the files of the command itself, such as its list and its logs. They change for other reasons than
// the inputs of jobs, so they do not count in a directory that is sent.
type Own struct {
	Files []fs.FileInfo
	Dir   string
	Names *regexp.Regexp // Of files in Dir.
}

// Disregard sets the command's own files. It is called before any job runs.
func (l *FetchLog) Disregard(own Own) {
	l.own, l.ownDir = own, filepath.Dir(l.path(realPath(own.Dir), "file"))
}

// EndedAt says that a job had succeeded by that time, and that its results were not recorded. What has
// changed later is an edit. It is called before any job runs.
func (l *FetchLog) EndedAt(job JobID, end time.Time) { l.ends[job] = end }

// Add adds a result that an earlier command has recorded. Call it in their order.
func (l *FetchLog) Add(job JobID, r Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results[r.Path] = &holding{Result: r, job: job}
}

// Hold says that r stands, because its job does not run again. No other job may replace it.
func (l *FetchLog) Hold(job JobID, r Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if h := l.results[r.Path]; h != nil && r.Sum != none {
		l.results[r.Path] = &holding{h.Result, job, true}
	}
}

// record records a result of this command. mu is held.
func (l *FetchLog) record(job JobID, r Result) error {
	if l.Record == nil {
		return nil
	}
	l.results[r.Path] = &holding{r, job, r.Sum != none}
	return l.Record(job, r)
}

// latest returns the latest result at path, or nil. The caller must not change it.
func (l *FetchLog) latest(path string) *holding {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.results[path]
}

// unread is the Sum of a file that exists, and whose content is not known.
var unread = archive.Sum{0: 1}

// sumOf returns the Sum of the entry base of dir, or unread.
func sumOf(dir *os.Root, base string, info fs.FileInfo) archive.Sum {
	if info.Mode()&fs.ModeSymlink != 0 {
		if target, err := dir.Readlink(base); err == nil {
			return archive.SumOfLink(filepath.ToSlash(target))
		}
	}
	if !info.Mode().IsRegular() {
		return unread
	}
	f, err := dir.Open(base)
	if err != nil {
		return unread
	}
	defer f.Close()
	summer := archive.NewSummer()
	if _, err := io.Copy(summer, io.LimitReader(f, info.Size()+1)); err != nil { // The limit also sizes the buffer.
		return unread
	}
	return summer.Take()
}
