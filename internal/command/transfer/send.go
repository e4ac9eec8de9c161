package transfer

import (
	"context"
	"fmt"
	"hash/maphash"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/archive"
)

// maxWarnings is how many files of one kind a job names.
const maxWarnings = 20

// Files are the files of one job.
type Files struct {
	Size int64 // Of the files to send.

	plan     *Plan
	fetchLog *FetchLog
	job      JobID
	into     *os.Root // nil if the job fetches nothing.
	intoPath string   // Its path, with links resolved before the job runs.
	sent     atomic.Pointer[manifest]
}

// A manifest says what a job was sent.
type manifest struct {
	inputs  Inputs
	entries map[nameKey]sentEntry // Empty if the job fetches nothing.
}

// A nameKey stands for a name, and takes less memory.
type nameKey uint64

var nameSeed = maphash.MakeSeed()

func keyOf(name string) nameKey { return nameKey(maphash.String(nameSeed, name)) }

type sentEntry struct {
	sum             archive.Sum // Zero for a directory, and for a file that cannot come back.
	modTime         int64
	mode            fs.FileMode
	isHome, isNamed bool // See [facts].
}

// Open prepares the files of a job, so that a mistake costs no worker's time. batch is nil for a job by itself.
// Warnings go to w. Errors are for the user. Unless Open fails, the caller closes the result.
func Open(ctx context.Context, p *Plan, batch *FetchLog, job JobID, w io.Writer) (*Files, error) {
	f := &Files{plan: p, fetchLog: batch, job: job, intoPath: p.into}
	f.sent.Store(&manifest{inputs: total(nil)})
	if batch == nil {
		f.fetchLog = NewFetchLog()
	}
	if err := f.measure(ctx, w); err != nil || len(p.patterns) == 0 {
		return f, err
	}
	if _, err := f.openInto(); err != nil {
		return nil, errInto(err)
	}
	f.fetchLog.watch(p)
	return f, nil
}

// openInto opens the directory for the results, and creates it if need be. It reports whether another one was open.
func (f *Files) openInto() (isReplaced bool, err error) {
	if err := os.MkdirAll(f.intoPath, 0o777); err != nil {
		return false, err
	}
	into, err := os.OpenRoot(f.intoPath)
	if err != nil {
		return false, err
	}
	isReplaced = f.into != nil && !isSameDir(f.into, into)
	f.Close()
	f.into = into
	if resolved, err := filepath.EvalSymlinks(f.intoPath); err == nil {
		f.intoPath = resolved
	}
	return isReplaced, nil
}

func isSameDir(a, b *os.Root) bool {
	first, err := a.Stat(".")
	second, failure := b.Stat(".")
	return err == nil && failure == nil && os.SameFile(first, second)
}

// Close releases the directory for the results.
func (f *Files) Close() {
	if f.into != nil {
		_ = f.into.Close() // Each file has been closed.
	}
}

// measure finds the files to send, adds up their sizes, and warns of those that cannot be sent.
func (f *Files) measure(ctx context.Context, w io.Writer) error {
	counter, skipped := archive.NewWriter(nil), 0
	counter.Exclude, counter.Skipped = f.plan.exclude, func(name, why string) {
		if skipped++; skipped <= maxWarnings {
			fmt.Fprintf(w, "warning: %q is not sent: %s\n", name, why)
		}
	}
	for _, u := range f.plan.uploads {
		err := counter.Add(ctx, u.path, u.name)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil {
			return u.explain(err)
		}
	}
	if skipped > maxWarnings {
		fmt.Fprintf(w, "warning: %d more are not sent\n", skipped-maxWarnings)
	}
	f.Size = counter.Size()
	return nil
}

// Send writes the archive with the files to out. If it fails, the archive has no end, so the program does not start.
// It may be called again for another node.
func (f *Files) Send(ctx context.Context, out io.Writer) error {
	w, m := archive.NewWriter(out), &manifest{entries: make(map[nameKey]sentEntry)}
	w.Exclude = f.plan.exclude
	var inputs []Inputs
	for _, u := range f.plan.uploads {
		var s *inputScan
		if f.fetchLog.Record != nil {
			s = f.fetchLog.newInputScan(f.plan, u)
		}
		isHome := f.isHome(u)
		w.WantsSum = func(name string) bool {
			if s != nil {
				s.opened(name)
			}
			return s != nil || f.plan.selects(name)
		}
		w.Added = func(name string, info fs.FileInfo, sum archive.Sum) {
			if s != nil {
				s.add(name, info, sum)
			}
			if len(f.plan.patterns) > 0 {
				m.entries[keyOf(name)] = sentEntry{sum, info.ModTime().UnixNano(), info.Mode(), isHome, name == u.name}
			}
		}
		if err := w.Add(ctx, u.path, u.name); err != nil {
			return fmt.Errorf("--send %s: %w", cli.Quote(u.path), err)
		}
		if s != nil {
			inputs = append(inputs, s.inputs())
		}
	}
	m.inputs = total(inputs)
	f.sent.Store(m) // No result comes before the end of the archive.
	return w.Close()
}

// isHome reports whether fetching the name of u leads to u.
func (f *Files) isHome(u upload) bool {
	from, err := os.Stat(u.path)
	to, failure := os.Stat(filepath.Join(f.plan.into, u.name))
	return err == nil && failure == nil && os.SameFile(from, to)
}

// Inputs returns what a job of a batch has sent.
func (f *Files) Inputs() Inputs { return f.sent.Load().inputs }
