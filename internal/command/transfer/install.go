package transfer

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/command/cli"
	"github.com/tandem-actors/tandem/internal/job/archive"
)

// maxLooks is how often a local file is read again because it has changed while it was read.
const maxLooks = 3

// install gives the temporary file in dir the name of e or another one, or removes it.
func (t *fetch) install(dir *os.Root, temporary string, e *archive.Entry, f *facts) (err error) {
	defer func() {
		if err != nil {
			_ = dir.Remove(temporary) // The error says more.
			err = archive.Named(e.Name, err)
		}
	}()
	base, l := path.Base(e.Name), t.fetchLog
	// Usually the file is a new result that nobody records. If its name is free, there is no conflict to decide.
	isPlainResult := l.Record == nil && !f.isHome && !f.isNoResult()
	if isPlainResult && t.tree.Claim(dir, temporary, base) {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	local, err := t.look(dir, e.Name, temporary, f)
	if err != nil {
		return err
	}
	at := l.path(t.dir, e.Name)
	if h := l.results[at]; h != nil {
		f.last, f.isHeld = &h.Result, h.isHeld && h.job != t.job
	}
	record := func(v verdict) error {
		r := f.result(v)
		r.Path = at
		r.Size = e.Size
		r.ModTime = e.ModTime.UnixNano()
		return l.record(t.job, r)
	}
	v := f.verdict()
	switch v {
	case leave:
		return errors.Join(dir.Remove(temporary), t.renew(at))
	case setAside:
		side := freeName(dir, base, f.local)
		if err := errors.Join(dir.Rename(base, side), record(v)); err != nil {
			return err
		}
		t.warn("%q had been edited here, and has a new result; the edit is now in %q", t.shown(e.Name, base), t.shown(e.Name, side))
		return dir.Rename(temporary, base)
	case write:
		if err := record(v); err != nil {
			return err
		}
		l.noteUnlink(local)
		if isDone, err := replace(dir, temporary, base, local); isDone || err != nil {
			return err
		}
		v = changedHere
	default:
	}
	side := freeName(dir, base, f.fetched)
	if err := dir.Rename(temporary, side); err != nil {
		return err
	}
	t.withheld[e.Name] = true
	t.conflicts.add(v, t.shown(e.Name, base), t.shown(e.Name, side))
	if v == changedHere {
		return record(v)
	}
	return nil
}

// replace renames temporary to base, unless that has changed since it was before, which may be nil. It reports whether
// it has. A rename over a file can take milliseconds, so the old file keeps a second name until it is seen unchanged.
func replace(dir *os.Root, temporary, base string, before fs.FileInfo) (bool, error) {
	if before != nil && !isStill(dir, base, before) {
		return false, nil
	}
	old := temporary + "-old"
	if before == nil || !before.Mode().IsRegular() || dir.Link(base, old) != nil { // Not all file systems have links.
		return true, dir.Rename(temporary, base)
	}
	err := dir.Rename(temporary, base)
	now, failure := dir.Lstat(old)
	if err != nil || failure != nil || isUnedited(before, now) {
		return true, errors.Join(err, dir.Remove(old))
	}
	if err := dir.Rename(base, temporary); err != nil {
		return false, err
	}
	return false, dir.Rename(old, base)
}

// isUnedited reports whether now is the same file as before, and nobody has written to it. It ignores the change time,
// which linking and renaming update.
func isUnedited(before, now fs.FileInfo) bool {
	return os.SameFile(before, now) && before.Size() == now.Size() && before.ModTime().Equal(now.ModTime())
}

// keep handles an entry that is no result.
func (t *fetch) keep(e *archive.Entry) error {
	if t.fetchLog.Record == nil {
		return nil
	}
	t.fetchLog.mu.Lock()
	defer t.fetchLog.mu.Unlock()
	return t.renew(t.fetchLog.path(t.dir, e.Name))
}

// renew records that what the job has fetched to a path in an earlier command is still its result, as when make has
// found it up to date. The fetch log's mu is held.
func (t *fetch) renew(at string) error {
	if h := t.fetchLog.results[at]; h != nil && h.job == t.job && h.Sum != none {
		return t.fetchLog.record(t.job, h.Result)
	}
	return nil
}

// look adds the facts about the local entry name, which is in dir, to f, and returns that entry or nil. The fetch log's mu is held,
// but not while a file is read.
func (t *fetch) look(dir *os.Root, name, temporary string, f *facts) (info fs.FileInfo, err error) {
	base := path.Base(name)
	for range maxLooks {
		if info, err = dir.Lstat(base); errors.Is(err, fs.ErrNotExist) {
			f.local = none
			return nil, nil //nolint:nilnil // That is no error.
		} else if err != nil {
			return nil, err
		}
		f.localIsLink = info.Mode()&fs.ModeSymlink != 0
		f.localIsSpecial = !f.localIsLink && !info.Mode().IsRegular()
		changed := t.fetchLog.arrival(t.dir, name, info)
		f.local, f.isRecent = unread, t.isReplaced || changed.After(t.fetchLog.since.Add(clockOffset(dir, temporary)))
		end, ok := t.fetchLog.ends[t.job]
		f.isAfterEnd = ok && changed.After(end)
		verdictNeedsContent := f.isRecent || f.isHome || f.localIsLink
		if !verdictNeedsContent && t.fetchLog.Record == nil {
			return info, nil
		}
		t.fetchLog.mu.Unlock()
		f.local = sumOf(dir, base, info)
		t.fetchLog.mu.Lock()
		if isStill(dir, base, info) {
			return info, nil
		}
	}
	f.local, f.isRecent = unread, true
	return info, nil
}

// isStill reports whether the entry base of dir is as it was before.
func isStill(dir *os.Root, base string, before fs.FileInfo) bool {
	now, err := dir.Lstat(base)
	if err != nil {
		return false
	}
	return os.SameFile(before, now) && before.Size() == now.Size() && changeTime(before).Equal(changeTime(now))
}

// maxLag is how much older than the present a file may look that has just been written. FAT rounds to two seconds.
const maxLag = 3 * time.Second

// clockOffset returns how far the clock of the file system is ahead, as that of a file server may be. The entry base
// of dir has just been written.
func clockOffset(dir *os.Root, base string) time.Duration {
	info, err := dir.Lstat(base)
	if err != nil || !hasChangeTime {
		return 0
	}
	if offset := time.Until(changeTime(info)); offset.Abs() > maxLag {
		return offset
	}
	return 0
}

// maxBase is how many bytes of a name leave room for the suffix of freeName.
const maxBase = 255 - len(".tandem-01234567")

// freeName returns a name beside base for a file with that content. If it exists, it has the same content, so that
// repeating a command adds no copies.
func freeName(dir *os.Root, base string, content archive.Sum) string {
	if len(base) > maxBase {
		base = strings.ToValidUTF8(base[:maxBase], "")
	}
	suffix := [4]byte(content[:])
	if content == unread { // Two jobs that look at once must not get the same name.
		_, _ = rand.Read(suffix[:]) // It cannot fail.
	}
	for ; ; _, _ = rand.Read(suffix[:]) {
		name := fmt.Sprintf("%s.tandem-%x", base, suffix)
		if info, err := dir.Lstat(name); err != nil || content != unread && sumOf(dir, name, info) == content {
			return name
		}
	}
}

// shown returns the path by which the user finds base, which is beside name.
func (t *fetch) shown(name, base string) string {
	return filepath.Join(t.plan.into, path.Dir(name), base)
}

func (t *fetch) warn(format string, args ...any) {
	if len(t.warnings) < maxWarnings {
		t.warnings = append(t.warnings, fmt.Sprintf(format, args...))
	} else if len(t.warnings) == maxWarnings {
		t.warnings = append(t.warnings, "there are more such files; edits are in files with names like NAME.tandem-*")
	}
}

// conflicts collects the results that have got another name.
type conflicts struct {
	count int
	first verdict
	lines []string
}

// excuses has for each verdict what has happened to the name, and what to do.
var excuses = map[verdict]struct{ what, hint string }{
	changedHere:   {"has changed here meanwhile", "compare the two, keep what you need, and remove the other"},
	collides:      {"is the result of another job", "give each job its own path, as with --into 'results/{#}'"},
	leadsNowhere:  {"would become a link to a file that was not fetched", "also fetch the target of the link"},
	isOccupied:    {"is not a file here", "move it away, or fetch with --into"},
	isNoDirectory: {"is not a directory here", "move it away, or fetch with --into"},
}

func (c *conflicts) add(v verdict, name, side string) {
	c.addLine(v, fmt.Sprintf("%q %s, so this job's version is in %q", name, excuses[v].what, side))
}

func (c *conflicts) addLine(v verdict, line string) {
	if c.count++; c.count == 1 {
		c.first = v
	}
	if c.count <= maxWarnings {
		c.lines = append(c.lines, line)
	}
}

// err returns the error for the user, or nil.
func (c *conflicts) err() error {
	if c.count == 0 {
		return nil
	}
	text := strings.Join(c.lines, "; ")
	if more := c.count - len(c.lines); more > 0 {
		text += fmt.Sprintf("; and %d more, with names like NAME.tandem-*", more)
	}
	return cli.Errorf(cli.Failed, excuses[c.first].hint, "--fetch: %s", text)
}
