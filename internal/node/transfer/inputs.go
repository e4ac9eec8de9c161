package transfer

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/archive"
)

// Inputs identifies the files that a job of a batch has sent, see F7 and F8.
type Inputs struct {
	Content archive.Sum
	// Stamps covers their names, sizes and times. While it stays the same, no file need be read.
	Stamps archive.Sum
}

// total returns the Inputs of a job from those of its uploads.
func total(uploads []Inputs) Inputs {
	content, stamps := archive.NewSummer(), archive.NewSummer()
	for _, in := range uploads {
		_, _ = content.Write(in.Content[:]) // A hash cannot fail.
		_, _ = stamps.Write(in.Stamps[:])
	}
	return Inputs{content.Take(), stamps.Take()}
}

// A survey computes the Inputs of one upload from what an [archive.Writer] adds.
type survey struct {
	ledger *Ledger
	upload
	dir             string   // The real path of the upload.
	prefix          string   // The name of the upload, with which those of its entries begin.
	isFetched       bool     // The job fetches the upload's own name.
	last            *holding // The result at the path of the file that is being read.
	content, stamps archive.Summer
	newest          time.Time // The latest change of a file.
}

func (l *Ledger) survey(p *Plan, u upload) *survey {
	s := &survey{ledger: l, upload: u, isFetched: p.selects(u.name), content: archive.NewSummer(), stamps: archive.NewSummer()}
	if info, err := os.Stat(u.path); err == nil && !info.IsDir() {
		dir, base := filepath.Split(u.path)
		s.dir = filepath.Join(realPath(dir+"."), base)
	} else {
		s.dir = realPath(u.path)
	}
	if u.name != "." {
		s.prefix = u.name
	}
	return s
}

func (s *survey) path(name string) string {
	return s.ledger.path(s.dir, strings.TrimPrefix(name, s.prefix))
}

// opened notes the result at name before its file is read. By the end of a large file, another one may have its name.
func (s *survey) opened(name string) { s.last = s.ledger.latest(s.path(name)) }

// sideName matches the names under which a fetch keeps a second version of a file.
var sideName = regexp.MustCompile(`\.tandem-[0-9a-f]{8}$`)

// add adds an entry. If it is a file with a sum, opened has been called.
func (s *survey) add(name string, info fs.FileInfo, sum archive.Sum) {
	l := s.ledger
	if info.IsDir() || l.ownDir != "" && strings.HasPrefix(s.path(name), l.ownDir) || sideName.MatchString(name) ||
		slices.ContainsFunc(l.ownFiles, func(own fs.FileInfo) bool { return os.SameFile(own, info) }) {
		return
	}
	fmt.Fprintf(s.stamps, "%s\x00%d %d %d\n", name, info.Size(), info.ModTime().UnixNano(), changeTime(info).UnixNano())
	if info.ModTime().After(s.newest) {
		s.newest = info.ModTime()
	}
	if !info.Mode().IsRegular() {
		s.opened(name)
	}
	// A job that names the result of another job depends on that very result.
	if s.last != nil && s.last.Sum == sum && (name != s.name || s.isFetched) {
		sum = s.last.Was
	}
	if sum != none {
		fmt.Fprintf(s.content, "%s\x00%s", name, sum[:])
	}
}

func (s *survey) inputs() Inputs { return Inputs{s.content.Take(), s.stamps.Take()} }

// A Checker finds out whether the inputs of jobs have changed. It looks at each path once, however many jobs send it.
// It is not safe for concurrent use.
type Checker struct {
	ledger *Ledger
	seen   map[string]surveyed
}

type surveyed struct {
	Inputs
	newest time.Time
}

// NewChecker returns a Checker for the files as they are now.
func NewChecker(l *Ledger) *Checker { return &Checker{l, make(map[string]surveyed)} }

// look surveys an upload of p. Unless reads is set, only its stamps are valid.
func (c *Checker) look(ctx context.Context, p *Plan, u upload, reads bool) (surveyed, error) {
	key := fmt.Sprintf("%q %q %t %t", u.path, p.exclude, p.selects(u.name), reads)
	if known, ok := c.seen[key]; ok {
		return known, nil
	}
	s, w := c.ledger.survey(p, u), archive.NewWriter(nil)
	if w.Exclude, w.Added = p.exclude, s.add; reads {
		w.WantsSum = func(name string) bool { s.opened(name); return true }
	}
	if err := w.Add(ctx, u.path, u.name); err != nil {
		return surveyed{}, u.explain(err)
	}
	c.seen[key] = surveyed{s.inputs(), s.newest}
	return c.seen[key], nil
}

// Inputs returns the inputs that the job of p would send now. If their stamps are those of before, it reads no file.
func (c *Checker) Inputs(ctx context.Context, p *Plan, before Inputs) (now Inputs, err error) {
	for _, reads := range []bool{false, true} {
		all := make([]Inputs, len(p.uploads))
		for i, u := range p.uploads {
			s, err := c.look(ctx, p, u, reads)
			if err != nil {
				return now, err
			}
			all[i] = s.Inputs
		}
		if now = total(all); now.Stamps == before.Stamps {
			return before, nil
		}
	}
	return now, nil
}

// IsNewer reports whether a file that p sends has changed after its job had ended. It is for the jobs of earlier
// releases, which have no Inputs. What a batch may have fetched is compared with the end of the whole batch instead.
func (c *Checker) IsNewer(ctx context.Context, p *Plan, jobEnd, batchEnd time.Time) (bool, error) {
	for _, u := range p.uploads {
		s, err := c.look(ctx, p, u, false)
		if err != nil {
			return false, err
		}
		end := batchEnd
		if info, err := os.Stat(u.path); err == nil && !info.IsDir() && !p.selects(u.name) {
			end = jobEnd
		}
		if s.newest.After(end) {
			return true, nil
		}
	}
	return false, nil
}

// LacksResult reports whether a path without wildcards that p fetches does not exist here.
func (p *Plan) LacksResult() bool {
	return slices.ContainsFunc(p.Fetch, func(pattern string) bool {
		name, isWhole := Stem(pattern)
		_, err := os.Lstat(filepath.Join(p.into, name))
		return isWhole && err != nil
	})
}
