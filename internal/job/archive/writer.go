package archive

import (
	"archive/tar"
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
)

// A Writer writes an archive. It reads each file in pieces, and only [Writer.AddMatches] follows links below the paths
// that it is given.
type Writer struct {
	// MaxSize limits the bytes of all files together, unless it is 0. See [ErrTooLarge].
	MaxSize int64
	// Exclude selects what is left out silently. A pattern that ends with a slash selects only directories.
	Exclude []Pattern
	// Skipped is told of each entry that an archive cannot have. It may be nil.
	Skipped func(name, why string)
	// Added is told of each entry when it is complete. It may be nil. A link has a sum, and so has a file if WantsSum
	// is not nil and reports true. WantsSum is called when the file is open, but has not been read.
	Added    func(name string, info fs.FileInfo, sum Sum)
	WantsSum func(name string) bool

	tar    *tar.Writer // nil if the Writer only counts.
	buffer []byte
	summer Summer
	budget
}

// NewWriter returns a Writer to w. If w is nil, the Writer writes nothing, and only adds up the sizes of the files.
func NewWriter(w io.Writer) *Writer {
	if w == nil {
		return new(Writer)
	}
	return &Writer{tar: tar.NewWriter(w)}
}

// Size returns the bytes of all files that were added. The last one may be only partly written.
func (w *Writer) Size() int64 { return w.size }

// Close ends the archive. After an error, it must not be called, so that the reader knows that something is missing. A
// Writer that only counts sizes has no tar stream to end.
func (w *Writer) Close() error {
	if w.tar == nil {
		return nil
	}
	return w.tar.Close()
}

// Add adds a file or a directory of this machine under the clean name as. With ".", it adds what is in the directory.
func (w *Writer) Add(ctx context.Context, source, as string) error {
	source, err := filepath.EvalSymlinks(source)
	if err != nil {
		return err
	}
	info, err := os.Stat(source)
	switch {
	case err != nil:
		return err
	case info.Mode().IsRegular():
		f, err := os.Open(source)
		if err != nil {
			return Named(as, err)
		}
		return walk{Writer: w, ctx: ctx}.addFile(f, as)
	case !info.IsDir():
		return fmt.Errorf("%s is neither a regular file nor a directory", source)
	}
	root, err := os.OpenRoot(source)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // It was only read.
	if as != "." {
		if err := w.addDirOrLink(as, info, ""); err != nil {
			return err
		}
	}
	// With selected set, the walk takes every entry without consulting patterns.
	return walk{Writer: w, ctx: ctx, selected: true}.directory(root, as)
}

// AddMatches adds what the patterns select in root. It leaves out hard links to files of other users than the owner of
// root: they may have come from anywhere. A symbolic link that would dangle for the archive's receiver is replaced by
// its target's content. The link stays if its target is in the archive too, or is unchanged among sent, the files that
// the receiver uploaded earlier. sent may be nil.
func (w *Writer) AddMatches(ctx context.Context, root *os.Root, patterns []Pattern, sent Unpacked) error {
	top, err := root.Stat(".")
	if err != nil {
		return err
	}
	return walk{Writer: w, ctx: ctx, selection: &selection{root, top, patterns, sent}}.directory(root, ".")
}

// A walk adds the entries below one directory.
type walk struct {
	*Writer
	*selection // nil except for AddMatches.
	ctx        context.Context
	selected   bool     // All entries are wanted, whatever the patterns say.
	copies     []copied // The links that have led here, the outermost first.
}

// directory adds the entries of dir, whose name in the archive is as. They are sorted, so that the archive is
// reproducible.
func (w walk) directory(dir *os.Root, as string) error {
	f, err := dir.Open(".")
	if err != nil {
		return Named(as, err)
	}
	bases, err := f.Readdirnames(-1)
	_ = f.Close()
	if err != nil {
		return Named(as, err)
	}
	slices.Sort(bases)
	for _, base := range bases {
		if w.ctx.Err() != nil {
			return context.Cause(w.ctx)
		}
		if err := w.entry(dir, base, path.Join(as, base)); err != nil {
			return err
		}
	}
	return nil
}

// entry adds the entry base of dir to the archive as name. It skips excluded entries, incomplete files of a transfer,
// and files that no pattern selects. An unselected directory is still entered if a pattern may match below it. A
// symbolic link is kept, replaced by its target's content, or skipped if it may lead out of the directory.
func (w walk) entry(dir *os.Root, base, name string) error {
	// w.selected says that a directory above is selected as a whole. Otherwise a pattern must name this entry. w is a
	// copy, so the change below applies only to this subtree.
	mayMatch, isNamed := w.selected, !w.selected
	if !w.selected {
		w.selected, mayMatch = matchAny(w.patterns, name)
	}
	// The type is not known yet, so exclusions that apply only to directories are checked after Lstat.
	if !mayMatch || strings.HasPrefix(base, PartPrefix) || excludes(w.Exclude, name, false) {
		return nil
	}
	info, err := dir.Lstat(base)
	switch {
	case errors.Is(err, fs.ErrNotExist): // It was removed meanwhile.
		return nil
	case err != nil:
		return Named(name, err)
	case len(name) > maxName:
		return &BadError{name, fmt.Sprintf("is longer than %d bytes", maxName)}
	case info.IsDir() && excludes(w.Exclude, name, true), !info.IsDir() && !w.selected:
		return nil
	case info.Mode()&fs.ModeSymlink == 0:
		return w.add(dir, base, name, info)
	}
	target, err := dir.Readlink(base)
	if err != nil {
		return Named(name, err)
	}
	var content string
	target = filepath.ToSlash(target)
	// Only a walk by patterns can omit a link's target. follow then adjusts the target, or returns the path whose
	// content replaces the link. isNamed says that a pattern selects the link itself, not a directory above it.
	if w.selection != nil {
		target, content = w.follow(name, target, isNamed)
	}
	switch {
	case content != "":
		return w.addCopy(content, name)
	case !staysInside(name, target):
		return w.skip(name, fmt.Sprintf("it is a link to %q, which may lead out of the directory", target))
	}
	return w.addDirOrLink(name, info, target)
}

// add adds the file or directory source of dir to the archive as name. A file that was removed meanwhile is skipped. A
// directory that is only searched for matches (w.selected is false) gets no entry of its own.
func (w walk) add(dir *os.Root, source, name string, info fs.FileInfo) error {
	// Without an archive to write, a checksum to compute or an owner to check (selection), only the size matters.
	onlyCounts := w.tar == nil && w.WantsSum == nil && w.selection == nil
	switch {
	// A file that may be unreadable is still opened, so that counting reports the error.
	case info.Mode().IsRegular() && onlyCounts && isReadable(info):
		if w.Added != nil {
			w.Added(name, info, Sum{})
		}
		// Count the file against the archive's limits on entries and bytes.
		return w.spend(info.Size(), w.MaxSize)
	case info.Mode().IsRegular():
		f, err := dir.OpenFile(source, os.O_RDONLY|noWait, 0) // If it has become a named pipe, this must not wait.
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return Named(name, err)
		}
		return w.addFile(f, name)
	case !info.IsDir():
		return w.skip(name, "it is a device, a socket or a named pipe")
	}
	below, err := dir.OpenRoot(source)
	if err != nil {
		return Named(name, err)
	}
	defer below.Close() //nolint:errcheck // It was only read.
	if w.selected {
		if err := w.addDirOrLink(name, info, ""); err != nil {
			return err
		}
	}
	return w.directory(below, name)
}

// addFile adds the open file f as name, and closes it. It checks the type and the owner on the open file, because the
// path may have been replaced since it was listed. If the Writer merely counts files (w.tar is nil), the content is
// read only when a checksum is wanted.
func (w walk) addFile(f *os.File, name string) error {
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return Named(name, err)
	case !info.Mode().IsRegular():
		return w.skip(name, "it was replaced meanwhile")
	// selection is set when a job's results are fetched. The job must not leak files by hard-linking them, so a file
	// with several names must have the same owner as w.top, the directory that is searched.
	case w.selection != nil && isForeign(info, w.top):
		return w.skip(name, "it is a hard link to a file of another user")
	}
	wantsSum := w.WantsSum != nil && w.WantsSum(name)
	if err := w.header(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: info.Size()}, info); err != nil {
		return err
	}
	var sum Sum
	if w.tar != nil || wantsSum {
		if sum, err = w.copy(f, name, info.Size(), wantsSum); err != nil {
			return err
		}
	}
	if w.Added != nil {
		w.Added(name, info, sum)
	}
	return nil
}

// copy copies size bytes of f to the archive, if there is one, and returns their checksum if wantsSum is set. The
// header already states the size, so a file that grew is cut off, and one that shrank is an error.
func (w walk) copy(f *os.File, name string, size int64, wantsSum bool) (sum Sum, _ error) {
	if w.buffer == nil {
		w.buffer, w.summer = make([]byte, 32<<10), NewSummer()
	}
	// A nil w.tar means that the file is read only for its checksum, which summer computes.
	from, to := io.LimitReader(&stoppable{w.ctx, f}, size), io.Writer(w.tar)
	if w.tar == nil {
		to = w.summer
	} else if wantsSum {
		from = io.TeeReader(from, w.summer)
	}
	n, err := io.CopyBuffer(to, from, w.buffer)
	if wantsSum {
		sum = w.summer.Take()
	}
	if err == nil && n < size {
		err = fmt.Errorf("%q has shrunk while it was read", name)
	}
	return sum, err
}

// addDirOrLink adds an entry without content: a directory, or else a symbolic link to target. It then calls the
// optional Added hook, with a checksum only for a link.
func (w *Writer) addDirOrLink(name string, info fs.FileInfo, target string) error {
	h, sum := &tar.Header{Typeflag: tar.TypeDir, Name: name + "/"}, Sum{}
	if !info.IsDir() {
		h.Typeflag = tar.TypeSymlink
		h.Name = name
		h.Linkname = target
		sum = SumOfLink(target)
	}
	err := w.header(h, info)
	if err == nil && w.Added != nil {
		w.Added(name, info, sum)
	}
	return err
}

// header counts an entry against the archive's limits, and writes h with the permissions and time of info. A Writer
// that only counts has no tar stream, and writes nothing.
func (w *Writer) header(h *tar.Header, info fs.FileInfo) error {
	if err := w.spend(h.Size, w.MaxSize); err != nil || w.tar == nil {
		return err
	}
	h.Mode = int64(info.Mode().Perm())
	h.ModTime = info.ModTime()
	// Only PAX keeps fractions of a second, which build tools such as make compare.
	h.Format = tar.FormatPAX
	return w.tar.WriteHeader(h)
}

// skip tells the optional Skipped hook why name is left out. It returns nil, so that the walk continues.
func (w *Writer) skip(name, why string) error {
	if w.Skipped != nil {
		w.Skipped(name, why)
	}
	return nil
}

// Named replaces the path in the error of a file operation by name, the path that users know. The original may be only
// a base name or a temporary name. Named returns nil for nil.
func Named(name string, err error) error {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	} else if e, ok := errors.AsType[*os.LinkError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("%.200q: %w", name, err)
}
