package transfer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"path/filepath"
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

	// isReplaced says that another directory had the path dir before the job. No time need show that, because a
	// directory above it may have been moved.
	isReplaced bool

	matched   []bool            // For each pattern.
	arrived   map[nameKey]bool  // The results, and the directories above them.
	targets   map[string]string // Of the stored links that lead to something of the job.
	withheld  map[string]bool   // The other links, and the results that have got another name.
	diverted  map[string]string // The other names of directories, see divert.
	links     []*archive.Entry  // They come last, when it is known what they lead to.
	conflicts conflicts
	warnings  []string
}

// Fetch reads the archive with the results from r, and not a byte more. After an error, only Missing is not valid.
func (f *Files) Fetch(ctx context.Context, r io.Reader) (Fetched, error) {
	isReplaced, err := f.openInto() // The directory may have been moved meanwhile.
	if err != nil {
		return Fetched{}, err
	}
	t := &fetch{
		Files: f, tree: archive.NewTree(f.into), dir: realPath(f.intoPath), entries: f.sent.Load().entries, summer: archive.NewSummer(),
		isReplaced: isReplaced, matched: make([]bool, len(f.plan.patterns)), arrived: make(map[nameKey]bool),
		targets: make(map[string]string), withheld: make(map[string]bool), diverted: make(map[string]string),
	}
	defer t.tree.Close()
	t.tree.Found = func(name string, info fs.FileInfo) { t.fetchLog.meet(t.fetchLog.path(t.dir, name), info) }
	if info, err := f.into.Stat("."); err == nil && filepath.Clean(f.plan.into) != "." {
		t.tree.Found(".", info)
	}
	err = readAhead(ctx, r, t.entry)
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
	switch sent := t.entries[keyOf(e.Name)]; {
	case !isWanted:
		return &archive.BadError{Name: e.Name, Why: "was not asked for"}
	case e.SameAs != "": // No pool sends one, and the user's own files must not get new names.
		return &archive.BadError{Name: e.Name, Why: "is a hard link"}
	case e.IsLink() && t.linkFacts(e).isNoResult():
		return t.keep(e)
	case e.IsLink():
		t.withheld[e.Name] = true
		t.links = append(t.links, e)
		return nil
	case !e.Mode.IsDir():
		return t.storeFile(e)
	case sent.mode.IsDir() && (sent.isHome || !t.plan.wantsCopyOf(e.Name)): // F1
		return nil
	}
	t.noteResult(e.Name)
	err := t.tree.Mkdir(e)
	if other := t.divert(e, err); other != nil {
		return t.tree.Mkdir(other)
	}
	return err
}

func (t *fetch) noteResult(name string) {
	for ; name != "." && !t.arrived[keyOf(name)]; name = path.Dir(name) {
		t.arrived[keyOf(name)] = true
	}
}

// factsOf returns the facts about e that need neither its content nor the local file.
func (t *fetch) factsOf(e *archive.Entry) *facts {
	sent := t.entries[keyOf(e.Name)]
	earlier := time.Unix(0, sent.modTime).Sub(e.ModTime) // The node's file system may round down.
	hasOtherTime := earlier < 0 || earlier > maxLag
	return &facts{
		sent: sent.sum, isHome: sent.isHome, isNamed: sent.isNamed, wantsCopy: t.plan.wantsCopyOf(e.Name),
		isRetouched: !e.IsLink() && (hasOtherTime || sent.mode.Perm() != e.Mode),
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
	return t.store(e, f)
}

// store writes a link, or a file whose content passes through the summer.
func (t *fetch) store(e *archive.Entry, f *facts) error {
	dir, temporary, err := t.tree.Stage(e)
	other := t.divert(e, err)
	if other != nil {
		dir, temporary, err = t.tree.Stage(other)
	}
	if err != nil {
		return err
	}
	if !e.IsLink() {
		f.fetched = t.summer.Take()
	}
	if !f.isNoResult() {
		t.noteResult(e.Name)
	}
	if other != nil {
		return archive.Named(other.Name, dir.Rename(temporary, path.Base(e.Name)))
	}
	return t.install(dir, temporary, e, f)
}

// divert handles the error that a local file has the name of a directory that e needs. It notes the conflict, and
// returns e in a new directory beside that file. For any other err, it returns nil.
func (t *fetch) divert(e *archive.Entry, err error) *archive.Entry {
	bad, ok := errors.AsType[*archive.BadError](err)
	if !ok || bad.Name == e.Name && !e.Mode.IsDir() {
		return nil
	}
	name := bad.Name
	if info, err := t.into.Lstat(name); err != nil || info.Mode()&(fs.ModeDir|fs.ModeSymlink) != 0 {
		return nil
	}
	if t.diverted[name] == "" {
		dir, err := t.tree.Parent(name)
		if err != nil {
			return nil
		}
		t.diverted[name] = freeName(dir, path.Base(name), unread)
		t.withheld[name] = true
		t.conflicts.add(isNoDirectory, t.shown(name, path.Base(name)), t.shown(name, t.diverted[name]))
	}
	other := *e
	other.Name = path.Join(path.Dir(name), t.diverted[name], e.Name[len(name):])
	return &other
}
