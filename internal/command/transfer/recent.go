package transfer

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"
)

// This file tells when a local file that was not sent has last changed. Its change time says so, with two exceptions:
// it stays when a directory above the file is moved, and it advances when another name of the file is replaced.

// A fileID is the device and the inode of a file.
type fileID [2]uint64

// A sighting is what is known of a directory.
type sighting struct {
	first   fs.FileInfo // What had its path when the fetch log first looked, or nil.
	arrived time.Time   // When it may have got its path, if that is after the command began.
}

// watch looks at the directories that the patterns of p name, before the job runs.
func (l *FetchLog) watch(p *Plan) {
	top := realPath(p.into)
	for _, pattern := range p.Fetch {
		stem, _ := stemOf(pattern)
		for name := path.Clean(stem); name != "." || filepath.Clean(p.into) != "."; name = path.Dir(name) {
			if info, err := os.Lstat(filepath.Join(top, name)); err != nil || info.IsDir() {
				l.meet(l.path(top, name), info)
			}
			if name == "." {
				break
			}
		}
	}
}

// meet notes the directory at a path. info is nil if there is none.
func (l *FetchLog) meet(at string, info fs.FileInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, isKnown := l.dirs[at]
	switch {
	case !isKnown:
		// A move changes the directory's own change time, and unlike a new entry, not its ModTime.
		s.first = info
		if info != nil && changeTime(info).After(l.since) && changeTime(info).After(info.ModTime()) {
			s.arrived = changeTime(info)
		}
	case info != nil && (s.first == nil || !os.SameFile(s.first, info)):
		s.first, s.arrived = info, changeTime(info)
	}
	l.dirs[at] = s
}

// noteUnlink notes a file that is about to lose a name. info may be nil. mu is held.
func (l *FetchLog) noteUnlink(info fs.FileInfo) {
	if info == nil {
		return
	}
	if id, isShared := idOf(info); isShared && l.shared[id] == nil {
		l.shared[id] = info
	}
}

// arrival returns when the file name below a real directory has last changed, or got its path. mu is held.
func (l *FetchLog) arrival(top, name string, info fs.FileInfo) time.Time {
	id, _ := idOf(info)
	if before := l.shared[id]; before != nil && before.Size() == info.Size() && before.ModTime().Equal(info.ModTime()) {
		info = before
	}
	latest := changeTime(info)
	for dir := name; dir != "."; {
		dir = path.Dir(dir)
		if arrived := l.dirs[l.path(top, dir)].arrived; arrived.After(latest) {
			latest = arrived
		}
	}
	return latest
}
