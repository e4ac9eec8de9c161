package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/job/archive"
)

// A Checker finds out whether the jobs that a batch has done still stand. It looks at each path once, however many jobs
// send it. It is not safe for concurrent use.
type Checker struct {
	// IsChained says that a job must run again because it sends the result of an earlier one that does.
	IsChained bool

	fetchLog *FetchLog
	seen     map[string]surveyed
	listed   map[string][]string // The sorted names in directories.
	renewed  map[string]bool     // The paths of the results of jobs that run again.
}

type surveyed struct {
	Inputs
	newest time.Time
	latest change
}

// NewChecker returns a Checker for the files as they are now.
func NewChecker(l *FetchLog) *Checker {
	return &Checker{fetchLog: l, seen: make(map[string]surveyed), listed: make(map[string][]string), renewed: make(map[string]bool)}
}

// Renew says that the job with these results runs again. So do the later jobs that send one of them by name.
func (c *Checker) Renew(results []Result) {
	for _, r := range results {
		c.renewed[r.Path] = true
	}
}

// pathOf returns the Path that a result at the path of u has.
func (c *Checker) pathOf(p *Plan, u upload) string { return c.fetchLog.newInputScan(p, u).path(u.name) }

// Inspect reports whether a result of the job of p is gone, or else whether somebody has edited it. It is also gone if
// its path has what it had before, or the result of another job.
func (c *Checker) Inspect(p *Plan, r Result) (isGone, isEdited bool) {
	if h := c.fetchLog.latest(r.Path); h != nil && h.Sum != none {
		// Jobs that send a file by name build on each other's results.
		if h.Sum != r.Sum && !r.isCopy() && !slices.ContainsFunc(p.uploads, func(u upload) bool { return c.pathOf(p, u) == r.Path }) {
			return true, false
		}
		r = h.Result
	}
	info, err := os.Lstat(r.Path)
	if err != nil || info.Size() == r.Size && info.ModTime().UnixNano() == r.ModTime {
		return err != nil, false
	}
	dir, err := os.OpenRoot(filepath.Dir(r.Path))
	if err != nil {
		return false, true
	}
	defer dir.Close() //nolint:errcheck // It was only read.
	sum := sumOf(dir, filepath.Base(r.Path), info)
	return sum != r.Sum && sum == r.Was, sum != r.Sum && sum != r.Was
}

// look surveys an upload of p. Unless reads is set, its content is not valid.
func (c *Checker) look(ctx context.Context, p *Plan, u upload, reads bool) (surveyed, error) {
	key := fmt.Sprintf("%q %q %t %t", u.path, p.exclude, p.selects(u.name), reads)
	if known, ok := c.seen[key]; ok {
		return known, nil
	}
	s, w := c.fetchLog.newInputScan(p, u), archive.NewWriter(nil)
	w.Exclude, w.Added = p.exclude, s.add
	if reads {
		w.WantsSum = func(name string) bool { s.opened(name); return true }
	}
	if err := w.Add(ctx, u.path, u.name); err != nil {
		return surveyed{}, err
	}
	c.seen[key] = surveyed{s.inputs(), s.newest, s.latest}
	return c.seen[key], nil
}

// Changed returns the path of a file that the job of p sends and that has probably changed, or "" if none has. In that
// case it also returns the inputs as they are now. If their stamps are those of before, it reads no file. A path that
// is gone is no change: no new result can come of it. If before is zero, nothing counts as changed.
func (c *Checker) Changed(ctx context.Context, p *Plan, before Inputs) (path string, now Inputs) {
	for _, u := range p.uploads {
		if len(c.renewed) > 0 && !p.selects(u.name) && c.renewed[c.pathOf(p, u)] {
			c.IsChained = true
			return u.path, now
		}
	}
	const size = len(archive.Sum{})
	for _, reads := range []bool{false, true} {
		all := make([]Inputs, len(p.uploads))
		for i, u := range p.uploads {
			all[i].Content = string(none[:])
			isKnown := len(before.Content) == size*len(all)
			if isKnown {
				all[i].Content = before.Content[i*size : (i+1)*size]
			}
			s, err := c.look(ctx, p, u, reads)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			comparesContent := reads && isKnown
			if err != nil || comparesContent && s.Content != all[i].Content {
				return cmp.Or(s.latest.path, u.path), now
			}
			all[i] = s.Inputs
		}
		if now = total(all); now.Stamps == before.Stamps {
			return "", before
		}
	}
	return "", now
}

// Newer returns a path that p sends and that has changed after its job had ended, or "". It is for jobs whose stored
// progress has no Inputs. What a batch may have fetched is compared with the end of the whole batch instead.
func (c *Checker) Newer(ctx context.Context, p *Plan, jobEnd, batchEnd time.Time) string {
	for _, u := range p.uploads {
		end := batchEnd
		if info, err := os.Stat(u.path); err == nil && !info.IsDir() && !p.selects(u.name) {
			end = jobEnd
		}
		if s, err := c.look(ctx, p, u, false); err == nil && s.newest.After(end) {
			return cmp.Or(s.latest.path, u.path)
		}
	}
	return ""
}

// Lacking returns a pattern of p that can match nothing here, or "". It is for jobs whose
// results were not recorded. It only looks at the text before the first wildcard.
func (c *Checker) Lacking(p *Plan) string {
	for _, pattern := range p.Fetch {
		stem, isWhole := stemOf(pattern)
		dir, start := filepath.Split(p.into + string(filepath.Separator) + filepath.FromSlash(stem))
		if _, err := os.Lstat(dir + start); err == nil {
			continue
		}
		if _, ok := c.listed[dir]; !ok {
			entries, _ := os.ReadDir(dir) // What cannot be listed has no results.
			c.listed[dir] = make([]string, len(entries))
			for i, e := range entries {
				c.listed[dir][i] = e.Name()
			}
		}
		names := c.listed[dir]
		if i, _ := slices.BinarySearch(names, start); isWhole || i == len(names) || !strings.HasPrefix(names[i], start) {
			return pattern
		}
	}
	return ""
}
