package archive

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"io/fs"
	"os"
	"path"
)

// A Gate gets each entry of an archive. It calls write to unpack it. An error ends the unpacking.
type Gate func(e *Entry, write func(*Entry) error) error

// Unpack unpacks one archive from r into root, and lets gate write, skip or refuse each entry. A file or link
// replaces an earlier one of the same name. After an error, the last file may be incomplete. maxSize limits the total
// size, unless it is 0. The result has a fingerprint of each entry, to detect later changes.
func Unpack(ctx context.Context, root *os.Root, r io.Reader, maxSize int64, gate Gate) (Unpacked, error) {
	t, all := NewTree(root), make(Unpacked)
	defer t.Close()
	write := func(e *Entry) error {
		all[e.fingerprint()] = struct{}{}
		if e.Mode.IsDir() {
			return t.Mkdir(e)
		}
		dir, err := t.Parent(e.Name)
		if err != nil {
			return err
		}
		if err = t.create(dir, path.Base(e.Name), e); errors.Is(err, fs.ErrExist) {
			return t.replace(e)
		}
		return err
	}
	if err := Read(ctx, r, maxSize, func(e *Entry) error { return gate(e, write) }); err != nil {
		return nil, err
	}
	// Finish sets the permissions and times of directories. That comes last, because writing into a directory needs
	// permission and changes its time.
	return all, t.Finish()
}

// replace overwrites an existing name with the file or link e. It writes under a temporary name and renames, so it
// never writes into the old file or through a link. It refuses to replace a directory.
func (t *Tree) replace(e *Entry) error {
	dir, temporary, err := t.Stage(e)
	if err != nil {
		return err
	}
	defer dir.Remove(temporary) //nolint:errcheck // Rename leaves it only if both names are links to one file.
	if info, err := dir.Lstat(path.Base(e.Name)); err == nil && info.IsDir() {
		return errIsDirectory(e.Name)
	}
	return Named(e.Name, dir.Rename(temporary, path.Base(e.Name)))
}

// Unpacked has a fingerprint of each entry that [Unpack] wrote, to tell them from what was made or changed later.
type Unpacked map[uint64]struct{}

var fingerprintSeed = maphash.MakeSeed()

// fingerprint returns a hash by which a change of e can be detected without reading it. It covers the name, the target
// of a link, and the size and time of a regular file.
func (e *Entry) fingerprint() uint64 {
	var m struct {
		name, target  string
		size, modTime int64
	}
	m.name, m.target = e.Name, e.Target
	if e.Mode.IsRegular() {
		m.size, m.modTime = e.Size, e.ModTime.UnixNano()
	}
	return maphash.Comparable(fingerprintSeed, m)
}

// isUnchanged reports whether name in root is as it was unpacked. For a directory, what is in it does not count. u
// holds a fingerprint of the metadata of each unpacked entry.
func (u Unpacked) isUnchanged(root *os.Root, name string) bool {
	info, err := root.Lstat(name)
	if err != nil {
		return false
	}
	e := Entry{Name: name, Mode: info.Mode(), Size: info.Size(), ModTime: info.ModTime()}
	if e.IsLink() {
		e.Target, _ = root.Readlink(name) // Without its target, the link counts as changed.
	}
	_, ok := u[e.fingerprint()]
	return ok
}

// isTreeUnchanged reports whether name and everything below it are unchanged since they were unpacked.
func (u Unpacked) isTreeUnchanged(root *os.Root, name string) bool {
	return fs.WalkDir(root.FS(), name, func(name string, _ fs.DirEntry, err error) error {
		if err == nil && !u.isUnchanged(root, name) {
			// Any error will do to stop the walk.
			return fs.ErrNotExist
		}
		return err
	}) == nil
}
