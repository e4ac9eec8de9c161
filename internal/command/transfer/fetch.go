package transfer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandem-actors/tandem/internal/job/archive"
)

// maxPeek is the size up to which a file that looks untouched is compared in memory, without a temporary file.
const maxPeek = 4 << 20

// Fetched says what has become of the results of a job.
type Fetched struct {
	Missing  []string // The patterns that have selected nothing.
	Conflict error    // For the user, if a result has got another name.
	Warnings []string
}

// A fetch stores the entries of one archive.
type fetch struct {
	*Files
	tree    *archive.Tree
	dir     string // The real path of the root of tree.
	entries map[nameKey]sentEntry
	summer  archive.Summer

	matched   []bool           // For each pattern.
	arrived   map[nameKey]bool // Whether it is a link, for each name.
	links     []*archive.Entry // They come last, when it is known what they lead to.
	conflicts conflicts
	warnings  []string
}

// Fetch reads the archive with the results from r, and not a byte more. After an error, only Missing is not valid.
func (f *Files) Fetch(ctx context.Context, r io.Reader) (Fetched, error) {
	t := &fetch{
		Files: f, tree: archive.NewTree(f.into), dir: realPath(f.plan.into), entries: f.sent.Load().entries, summer: archive.NewSummer(),
		matched: make([]bool, len(f.plan.patterns)), arrived: make(map[nameKey]bool),
	}
	defer t.tree.Close()
	t.tree.Found = func(name string, info fs.FileInfo) { t.ledger.meet(t.ledger.path(t.dir, name), info) }
	err := readAhead(ctx, r, t.entry)
	if err == nil {
		err = t.storeLinks()
	}
	if err == nil {
		err = t.tree.Finish()
	}
	got := Fetched{Conflict: t.conflicts.err(), Warnings: t.warnings}
	for i, p := range f.plan.patterns {
		if !t.matched[i] {
			got.Missing = append(got.Missing, p.String())
		}
	}
	return got, err
}

// entry checks and stores one entry.
func (t *fetch) entry(e *archive.Entry) error {
	isWanted := false
	for i, p := range t.plan.patterns {
		if p.Selects(e.Name) {
			isWanted, t.matched[i] = true, true
		}
	}
	t.arrived[keyOf(e.Name)] = e.IsLink()
	switch sent := t.entries[keyOf(e.Name)]; {
	case !isWanted:
		return &archive.BadError{Name: e.Name, Why: "was not asked for"}
	case e.SameAs != "": // No pool sends one, and the user's own files must not get new names.
		return &archive.BadError{Name: e.Name, Why: "is a hard link"}
	case e.IsLink():
		t.links = append(t.links, e)
		return nil
	case !e.Mode.IsDir():
		return t.storeFile(e)
	case sent.mode.IsDir() && (sent.isHome || !t.plan.wantsCopyOf(e.Name)): // F1
		return nil
	}
	return t.tree.Mkdir(e)
}

// factsOf returns the facts about e that need neither its content nor the local file.
func (t *fetch) factsOf(e *archive.Entry) *facts {
	sent := t.entries[keyOf(e.Name)]
	earlier := time.Unix(0, sent.modTime).Sub(e.ModTime) // The node's file system may round down.
	return &facts{
		sent: sent.sum, isHome: sent.isHome, isNamed: sent.isNamed, wantsCopy: t.plan.wantsCopyOf(e.Name),
		isRetouched: !e.IsLink() && (earlier < 0 || earlier > maxLag || sent.mode.Perm() != e.Mode),
	}
}

func (t *fetch) storeFile(e *archive.Entry) error {
	f := t.factsOf(e)
	f.fetched = f.sent
	if f.sent != none && f.isNoResult() && e.Size <= maxPeek {
		data := make([]byte, e.Size)
		if _, err := io.ReadFull(io.TeeReader(e.Content, t.summer), data); err != nil {
			return err
		}
		if t.summer.Take() == f.sent {
			return t.keep(e)
		}
		e.Content = bytes.NewReader(data)
	}
	e.Content = io.TeeReader(e.Content, t.summer)
	dir, temporary, err := t.tree.Stage(e)
	f.fetched = t.summer.Take()
	if err != nil {
		return err
	}
	return t.place(dir, temporary, e, f)
}

// storeLinks stores the links whose names are free first, because the others may lead through them.
func (t *fetch) storeLinks() error {
	var free, taken []*archive.Entry
	for _, e := range t.links {
		if f := t.linkFacts(e); f.isNoResult() {
			if err := t.keep(e); err != nil {
				return err
			}
		} else if _, err := t.into.Lstat(e.Name); errors.Is(err, fs.ErrNotExist) {
			free = append(free, e)
		} else {
			taken = append(taken, e)
		}
	}
	all := slices.Concat(free, taken)
	for _, e := range all {
		f := t.linkFacts(e)
		f.isBroken = t.isBroken(e)
		dir, temporary, err := t.tree.Stage(e)
		if err == nil {
			err = t.place(dir, temporary, e, f)
		}
		if err != nil {
			return err
		}
	}
	for _, e := range all {
		if target, _ := t.into.Readlink(e.Name); filepath.ToSlash(target) != e.Target { // It has got another name.
			continue
		}
		if _, err := t.into.Stat(e.Name); err == nil && t.isOfJob(e) {
			continue
		}
		line := fmt.Sprintf("%q is a link to %q, which was not fetched", t.shown(e.Name, path.Base(e.Name)), e.Target)
		// A directory may have any links, and the user's own link is no result.
		if f := t.linkFacts(e); t.plan.selectsDirOf(e.Name) || f.fetched == f.sent {
			t.warn("%s", line)
		} else {
			t.conflicts.addLine(leadsNowhere, line)
		}
	}
	return nil
}

func (t *fetch) linkFacts(e *archive.Entry) *facts {
	f := t.factsOf(e)
	f.fetched = archive.SumOfLink(e.Target)
	return f
}

// isBroken reports whether the link e would lead to nothing of the job, or to the file that it replaces.
func (t *fetch) isBroken(e *archive.Entry) bool {
	target, err := t.into.Stat(path.Join(path.Dir(e.Name), e.Target))
	local, failure := t.into.Lstat(e.Name)
	return err != nil || !t.isOfJob(e) || failure == nil && os.SameFile(target, local)
}

// isOfJob reports whether the target of the link e has been fetched, or was sent from its place here.
func (t *fetch) isOfJob(e *archive.Entry) bool {
	target := path.Join(path.Dir(e.Name), e.Target)
	if target == "." || strings.HasPrefix(e.Name, target+"/") {
		return true
	}
	for name := target; name != "."; name = path.Dir(name) {
		isLink, hasArrived := t.arrived[keyOf(name)]
		if sent := t.entries[keyOf(name)]; !hasArrived && sent.isHome {
			isLink, hasArrived = sent.mode&fs.ModeSymlink != 0, true
		}
		if hasArrived && (name == target || isLink) {
			return true
		}
	}
	return false
}
