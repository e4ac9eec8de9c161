package transfer

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/base/lazy"
	"github.com/tandem-actors/tandem/internal/job/archive"
)

// Inputs identifies the files that a job of a batch has sent, see F7 and F8.
type Inputs struct {
	Content string // A Sum for each path to send, in one string.
	// Stamps covers their names, sizes and times. While it stays the same, no file need be read.
	Stamps archive.Sum
}

// total returns the Inputs of a job from those of its uploads.
func total(uploads []Inputs) Inputs {
	var content strings.Builder
	stamps := archive.NewSummer()
	for _, in := range uploads {
		content.WriteString(in.Content)
		_, _ = stamps.Write(in.Stamps[:]) // A hash cannot fail.
	}
	return Inputs{content.String(), stamps.Take()}
}

// An inputScan computes the Inputs of one upload from what an [archive.Writer] adds.
type inputScan struct {
	fetchLog *FetchLog
	upload
	dir             string   // The real path of the upload.
	prefix          string   // The name of the upload, with which those of its entries begin.
	isFetched       bool     // The job fetches the upload's own name.
	last            *holding // The result at the path of the file that is being read.
	content, stamps archive.Summer
	newest          time.Time // The latest ModTime of a file.
	latest          change    // Of the files that the batch has not fetched.
}

func (l *FetchLog) newInputScan(p *Plan, u upload) *inputScan {
	s := &inputScan{fetchLog: l, upload: u, isFetched: p.selects(u.name), content: archive.NewSummer(), stamps: archive.NewSummer()}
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

func (s *inputScan) path(name string) string {
	return s.fetchLog.path(s.dir, strings.TrimPrefix(name, s.prefix))
}

// opened notes the result at name before its file is read. By the end of a large file, another one may have its name.
func (s *inputScan) opened(name string) { s.last = s.fetchLog.latest(s.path(name)) }

// sideName matches the names under which a fetch keeps a second version of a file.
var sideName = lazy.Regexp(`\.tandem-[0-9a-f]{8}$`)

// add adds an entry. If it is a file with a sum, opened has been called.
func (s *inputScan) add(name string, info fs.FileInfo, sum archive.Sum) {
	if info.IsDir() || name != s.name && s.isOwn(name, info) {
		return
	}
	fmt.Fprintf(s.stamps, "%s\x00%d %d %d\n", name, info.Size(), info.ModTime().UnixNano(), changeTime(info).UnixNano())
	if info.ModTime().After(s.newest) {
		s.newest = info.ModTime()
	}
	if !info.Mode().IsRegular() {
		s.opened(name)
	}
	isResult := s.last != nil && s.last.Sum == sum
	// A job that names the result of another job depends on that very result.
	isDependency := name == s.name && !s.isFetched
	if isResult && !isDependency {
		sum = s.last.Was
	} else if changeTime(info).After(s.latest.time) {
		s.latest = change{s.path(name), changeTime(info)}
	}
	if sum != none {
		fmt.Fprintf(s.content, "%s\x00%s", name, sum[:])
	}
}

// isOwn reports whether an entry is a file of Tandem's own.
func (s *inputScan) isOwn(name string, info fs.FileInfo) bool {
	l := s.fetchLog
	if strings.Contains(name, ".tandem-") && sideName().MatchString(name) {
		return true
	}
	if l.own.Names != nil && l.own.Names.MatchString(info.Name()) && filepath.Dir(s.path(name)) == l.ownDir {
		return true
	}
	return slices.ContainsFunc(l.own.Files, func(own fs.FileInfo) bool { return os.SameFile(own, info) })
}

func (s *inputScan) inputs() Inputs {
	content := s.content.Take()
	return Inputs{string(content[:]), s.stamps.Take()}
}

// A change is a local path, and when its file has changed.
type change struct {
	path string
	time time.Time
}
