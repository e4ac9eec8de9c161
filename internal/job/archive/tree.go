package archive

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"
)

// PartPrefix begins the name of a file that is not complete yet. A [Writer] leaves such files out.
const PartPrefix = ".tandem-part-"

// A Tree writes entries below a directory. It keeps the directories above the last entry open, so an entry costs the
// same at any depth. It is not safe for concurrent use.
type Tree struct {
	// Found is told of a directory that exists already, before anything is written to it. It may be nil.
	Found func(name string, info fs.FileInfo)

	root   *os.Root
	open   []openDir // Each is in the one before it, and the first is in root.
	buffer []byte
	last   *os.Root // The directory of the last file.
	folder *folder  // The same, or nil.

	made    map[string]*directory // The directories that were missing.
	inOrder []*directory          // The same, parents first.
	implied budget                // Counts those that have no entry of their own.
}

type openDir struct {
	base string
	root *os.Root
}

// A directory has the permissions and the time that a directory gets when all its entries are written.
type directory struct {
	name    string
	mode    fs.FileMode
	modTime time.Time // Zero if the archive has no entry for it.
}

// NewTree returns a Tree that writes below root. The caller must close it.
func NewTree(root *os.Root) *Tree {
	return &Tree{root: root, buffer: make([]byte, 32<<10), made: make(map[string]*directory)}
}

// Close closes the open directories, but not the root.
func (t *Tree) Close() {
	t.closeBelow(0)
	t.closeFolder()
}

// closeFolder closes and forgets the cached handle of the directory in which the last file was created.
func (t *Tree) closeFolder() {
	if t.folder != nil {
		t.folder.close()
	}
	t.last, t.folder = nil, nil
}

// folderOf returns a handle for creating files in dir. The last handle is cached, because consecutive files usually
// share a directory. It is valid until the next call.
func (t *Tree) folderOf(dir *os.Root) (_ *folder, err error) {
	if dir != t.last || t.folder == nil {
		t.closeFolder()
		t.last = dir
		t.folder, err = openFolder(dir)
	}
	return t.folder, err
}

// closeBelow keeps the first depth directories of the currently open path, and closes the deeper ones.
func (t *Tree) closeBelow(depth int) {
	for _, d := range t.open[depth:] {
		// Closing a directory cannot lose data.
		_ = d.root.Close()
	}
	t.open = t.open[:depth]
}

// Parent opens the directory that contains the clean name, and creates missing directories on the way. The result is
// valid until a method is called with another name.
func (t *Tree) Parent(name string) (*os.Root, error) {
	dir := t.root
	for depth, start := 0, 0; ; depth++ {
		length := strings.IndexByte(name[start:], '/')
		if length < 0 {
			return dir, nil
		}
		base, prefix := name[start:start+length], name[:start+length]
		start += length + 1
		// t.open caches the directories of the previous path, one per depth. It is replaced from where the paths
		// differ.
		if depth == len(t.open) || t.open[depth].base != base {
			t.closeBelow(depth)
			below, err := t.enter(dir, prefix)
			if err != nil {
				return nil, err
			}
			t.open = append(t.open, openDir{base, below})
		}
		dir = t.open[depth].root
	}
}

// enter opens the directory name, which is in dir, and creates it if it is missing. Directories created this way are
// counted against MaxEntries, or an archive with deep paths could evade that limit.
func (t *Tree) enter(dir *os.Root, name string) (*os.Root, error) {
	// t.made holds the directories that t created. mkdir adds name only if the directory did not exist.
	if t.made[name] == nil {
		if err := t.mkdir(dir, name, fs.ModePerm); err != nil {
			return nil, err
		}
		if t.made[name] != nil {
			// This counts one entry, without bytes or a limit on them.
			if err := t.implied.spend(0, 0); err != nil {
				return nil, err
			}
		}
	}
	below, err := dir.OpenRoot(path.Base(name))
	return below, Named(name, err)
}

// mkdir creates the directory name in dir, and records it for Finish. Until then the owner has full access, so that
// entries can be written. An existing directory is accepted, but not a link, because nothing may be written through
// one.
func (t *Tree) mkdir(dir *os.Root, name string, mode fs.FileMode) error {
	if err := dir.Mkdir(path.Base(name), mode.Perm()|0o700); err == nil {
		t.made[name] = &directory{name: name}
		t.inOrder = append(t.inOrder, t.made[name])
	} else if info, failure := dir.Lstat(path.Base(name)); failure != nil {
		// Nothing is in the way, so the error of Mkdir is the one to report.
		return Named(name, err)
	} else if !info.IsDir() {
		return &BadError{name, "must be a directory, but is a file or a link here"}
	} else if t.Found != nil {
		// The optional hook learns of directories that already existed.
		t.Found(name, info)
	}
	return nil
}

// Mkdir creates the directory e. One that exists keeps its permissions and its time.
func (t *Tree) Mkdir(e *Entry) error {
	dir, err := t.Parent(e.Name)
	if err == nil {
		err = t.mkdir(dir, e.Name, e.Mode)
	}
	// t.made holds only directories that t created. Finish applies these values after their content is written.
	if d := t.made[e.Name]; d != nil {
		d.mode, d.modTime = e.Mode.Perm(), e.ModTime
	}
	return err
}

// Finish sets the permissions and times of the new directories, after all entries are written. Children come first,
// because a parent may become inaccessible. Directories without an entry in the archive keep their defaults.
func (t *Tree) Finish() error {
	for _, d := range slices.Backward(t.inOrder) {
		// Only an entry in the archive sets modTime.
		if d.modTime.IsZero() {
			continue
		}
		dir, err := t.Parent(d.name)
		if err != nil {
			return err
		}
		if err := dir.Chtimes(path.Base(d.name), time.Time{}, d.modTime); err != nil {
			return Named(d.name, err)
		}
		_ = dir.Chmod(path.Base(d.name), d.mode) // Some file systems have no permissions.
	}
	return nil
}

// Stage creates the file or the link e under a temporary name in its directory. The caller renames or removes it.
func (t *Tree) Stage(e *Entry) (dir *os.Root, temporary string, err error) {
	if dir, err = t.Parent(e.Name); err != nil {
		return nil, "", err
	}
	temporary = PartPrefix + rand.Text()[:12]
	if err = t.create(dir, temporary, e); err != nil {
		_ = dir.Remove(temporary) // It may not exist.
	}
	return dir, temporary, err
}

// Claim gives what [Tree.Stage] has made the name base, if nothing has that. It reports whether it has. Not all systems
// can do that in one step, so false does not mean that the name exists.
func (t *Tree) Claim(dir *os.Root, temporary, base string) bool {
	f, err := t.folderOf(dir)
	return err == nil && f.renameIfFree(temporary, base)
}

// create creates the file or the link e in dir under the name base, which must not exist. Errors show e.Name, the path
// that users know, because base may be a temporary name.
func (t *Tree) create(dir *os.Root, base string, e *Entry) error {
	switch {
	case e.IsLink():
		// The form of the target was checked before, but it may pass through a link that already existed here.
		if leadsOut(t.root, path.Join(path.Dir(e.Name), e.Target)) {
			return e.errLeadsOut()
		}
		return Named(e.Name, dir.Symlink(e.Target, base))
	// A hard link must name a regular file. A symbolic link would lead elsewhere from another directory.
	case e.SameAs != "":
		if info, err := t.root.Lstat(e.SameAs); err != nil || !info.Mode().IsRegular() {
			return errNoEarlierFile(e.Name, e.SameAs)
		}
		return Named(e.Name, t.root.Link(e.SameAs, path.Join(path.Dir(e.Name), base)))
	}
	// e is a regular file. f is a cached handle of dir, which makes creating many small files cheaper.
	f, err := t.folderOf(dir)
	if err == nil {
		err = f.create(base, e.Content, t.buffer, e.Mode, e.ModTime)
	}
	return Named(e.Name, err)
}

// leadsOut reports whether name passes a link that was there before, and that leaves the root.
func leadsOut(root *os.Root, name string) bool {
	_, err := root.Stat(name)
	_, isOfSystem := errors.AsType[syscall.Errno](err) // Package os does not export its error for that.
	return err != nil && !isOfSystem
}

// errIsDirectory returns the error for a file or a link whose name a directory has.
func errIsDirectory(name string) error {
	return &BadError{name, "is a file or a link, but a directory here"}
}
