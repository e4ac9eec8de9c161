package archive

import (
	"archive/tar"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"
	"time"
)

// Unpack reads one archive from r into root, and not a byte more. Its files together may have maxSize bytes, unless
// that is 0. An error of r is returned as it is.
//
// Each file gets its name only when it is complete. So after an error, a name has its old content or all of the new.
// Directories that exist keep their permissions.
func Unpack(root *os.Root, r io.Reader, maxSize int64) error {
	return (&unpacker{root: root, maxSize: maxSize}).run(r)
}

// UnpackMatches is like [Unpack] for an archive of [Writer.AddMatches]. It fails at an entry that the patterns do not
// select. It returns the patterns that have selected nothing.
func UnpackMatches(root *os.Root, r io.Reader, patterns []Pattern) (missing []string, err error) {
	u := &unpacker{root: root, patterns: patterns, matched: make([]bool, len(patterns))}
	if err := u.run(r); err != nil {
		return nil, err
	}
	for i, p := range patterns {
		if !u.matched[i] {
			missing = append(missing, p.text)
		}
	}
	return missing, nil
}

// An unpacker has the state of one call of Unpack.
type unpacker struct {
	root     *os.Root
	maxSize  int64
	patterns []Pattern
	matched  []bool // For each pattern; nil if all entries are wanted.
	source   source
	buffer   []byte
	budget

	dirs    map[string]*directory // The names that are known to be directories, not links.
	created []*directory          // Those that were missing, parents first.
}

// A directory has the permissions and the time that a directory gets when all its entries are written.
type directory struct {
	name    string
	mode    fs.FileMode
	modTime time.Time // Zero if the archive has no entry for it.
}

// A source is a stream that must not end. Package tar would take an end between two entries for that of the archive.
type source struct {
	io.Reader
	err error // Why a read has failed.
}

func (s *source) Read(p []byte) (n int, err error) {
	switch n, err = s.Reader.Read(p); {
	case err == nil || n > 0: // The next read gets the error again.
		return n, nil
	case err == io.EOF:
		err = &BadError{Why: "is incomplete"}
	}
	s.err = err
	return 0, err
}

func (u *unpacker) run(r io.Reader) error {
	u.source.Reader, u.dirs, u.buffer = r, map[string]*directory{".": {}}, make([]byte, 32<<10)
	for entries := tar.NewReader(&u.source); ; {
		h, err := entries.Next()
		switch err {
		case io.EOF: //nolint:errorlint // Only a bare EOF is the end of the archive.
			return u.finish()
		case nil:
			err = u.entry(h, entries)
		default:
			err = &BadError{Why: "is not in the tar format: " + err.Error()}
		}
		if u.source.err != nil {
			return u.source.err
		} else if err != nil {
			return err
		}
	}
}

// entry checks and creates one entry.
func (u *unpacker) entry(h *tar.Header, content io.Reader) error {
	if h.Typeflag == tar.TypeXGlobalHeader { // As from git archive.
		return u.spend(0, 0)
	}
	name, err := Clean(h.Name)
	if err != nil {
		return err
	}
	if !u.isWanted(name) {
		return &BadError{name, "was not asked for"}
	}
	if err := u.spend(max(0, h.Size), u.maxSize); err != nil {
		return err
	}
	mode := fs.FileMode(h.Mode).Perm()
	switch h.Typeflag {
	case tar.TypeDir:
		d, err := u.directory(name, mode)
		if err == nil {
			d.mode, d.modTime = mode, h.ModTime
		}
		return err
	case tar.TypeReg, tar.TypeGNUSparse:
		return u.replace(name, func(temporary string) error { return u.write(temporary, content, mode, h.ModTime) })
	case tar.TypeSymlink:
		if !staysInside(name, h.Linkname) || u.leadsOut(path.Join(path.Dir(name), h.Linkname)) {
			return &BadError{name, fmt.Sprintf("is a link to %.200q, which may lead out of the directory", h.Linkname)}
		}
		return u.replace(name, func(temporary string) error { return u.root.Symlink(h.Linkname, temporary) })
	case tar.TypeLink:
		if !u.mayLinkTo(h.Linkname) {
			return &BadError{name, fmt.Sprintf("is a hard link to %.200q, which is no earlier file of the archive", h.Linkname)}
		}
		return u.replace(name, func(temporary string) error { return u.root.Link(h.Linkname, temporary) })
	}
	return &BadError{name, "is not a file, a directory or a link"}
}

// isWanted reports whether the patterns select name, and records which do.
func (u *unpacker) isWanted(name string) bool {
	isWanted := u.matched == nil
	for i, p := range u.patterns {
		if selects, _ := p.match(name); selects {
			isWanted, u.matched[i] = true, true
		}
	}
	return isWanted
}

// leadsOut reports whether name passes a link that was there before, and that leaves the root.
func (u *unpacker) leadsOut(name string) bool {
	_, err := u.root.Stat(name)
	_, isOfSystem := errors.AsType[syscall.Errno](err) // Package os does not export its error for that.
	return err != nil && !isOfSystem
}

// mayLinkTo reports whether an entry may be a hard link to name. AddMatches writes none, and the user's own files must
// not get new names. A second name for a symbolic link would change where that leads.
func (u *unpacker) mayLinkTo(name string) bool {
	if _, err := Clean(name); err != nil || u.matched != nil {
		return false
	}
	info, err := u.root.Lstat(name)
	return err == nil && info.Mode().IsRegular()
}

// directory makes sure that name and its parents are directories. It creates name with about that mode.
func (u *unpacker) directory(name string, mode fs.FileMode) (*directory, error) {
	if d := u.dirs[name]; d != nil {
		return d, nil
	}
	if err := u.parents(name); err != nil {
		return nil, err
	}
	d := &directory{name: name}
	if err := u.root.Mkdir(name, mode|0o700); err == nil {
		u.created = append(u.created, d)
	} else if info, failure := u.root.Lstat(name); failure != nil {
		return nil, named(name, err)
	} else if !info.IsDir() {
		return nil, &BadError{name, "must be a directory, but is a file or a link here"}
	}
	u.dirs[name] = d
	return d, nil
}

// parents makes sure that the directories above name exist. Those without an entry of their own count like entries.
func (u *unpacker) parents(name string) (err error) {
	if parent := path.Dir(name); u.dirs[parent] == nil {
		if err = u.spend(0, 0); err == nil {
			_, err = u.directory(parent, fs.ModePerm)
		}
	}
	return err
}

// replace has create make an entry under a temporary name, and then renames it.
func (u *unpacker) replace(name string, create func(temporary string) error) error {
	if err := u.parents(name); err != nil {
		return err
	}
	if info, err := u.root.Lstat(name); err == nil && info.IsDir() {
		return &BadError{name, "is a file or a link, but a directory here"}
	}
	temporary := path.Join(path.Dir(name), ".tandem-part-"+rand.Text()[:12])
	err := create(temporary)
	if err == nil {
		err = u.root.Rename(temporary, name)
	}
	_ = u.root.Remove(temporary) // Rename also leaves it if both names are links to one file.
	return named(name, err)
}

// write creates a file.
func (u *unpacker) write(name string, content io.Reader, mode fs.FileMode, modTime time.Time) error {
	f, err := u.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, content, u.buffer) // The file itself would allocate a buffer.
	_ = f.Chmod(mode)                                                 // Some file systems have no permissions.
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	return u.root.Chtimes(name, time.Time{}, modTime)
}

// finish gives the new directories their permissions and times.
func (u *unpacker) finish() error {
	for _, d := range slices.Backward(u.created) {
		if !d.modTime.IsZero() {
			if err := u.root.Chtimes(d.name, time.Time{}, d.modTime); err != nil {
				return named(d.name, err)
			}
			_ = u.root.Chmod(d.name, d.mode) // Some file systems have no permissions.
		}
	}
	return nil
}
