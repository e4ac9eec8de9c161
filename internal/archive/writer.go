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
)

// A Writer writes an archive. It reads each file in pieces, and follows no link below the paths that it is given.
type Writer struct {
	// MaxSize limits the bytes of all files together, unless it is 0. See [ErrTooLarge].
	MaxSize int64
	// Exclude selects what is left out silently.
	Exclude []Pattern
	// Skipped is told of each entry that an archive cannot have. It may be nil.
	Skipped func(name, why string)

	tar    *tar.Writer // nil if the Writer only counts.
	buffer []byte
	budget
}

// NewWriter returns a Writer to w. If w is nil, the Writer only counts, see [Writer.Size].
func NewWriter(w io.Writer) *Writer {
	if w == nil {
		return new(Writer)
	}
	return &Writer{tar: tar.NewWriter(w), buffer: make([]byte, 32<<10)}
}

// Size returns the bytes of all files that were added. The last one may be only partly written.
func (w *Writer) Size() int64 { return w.size }

// Close ends the archive. After an error, it must not be called, so that the reader knows that something is missing.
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
		return w.addFile(func() (*os.File, error) { return os.Open(source) }, as, nil)
	case !info.IsDir():
		return fmt.Errorf("%s is neither a regular file nor a directory", source)
	}
	root, err := os.OpenRoot(source)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // It was only read.
	if as != "." {
		if err := w.header(tar.TypeDir, as+"/", info, ""); err != nil {
			return err
		}
	}
	return walk{Writer: w, ctx: ctx, selected: true}.directory(root, as)
}

// AddMatches adds what the patterns select in root. It leaves out hard links to files of other users than the owner
// of root: they may have come from anywhere.
func (w *Writer) AddMatches(ctx context.Context, root *os.Root, patterns []Pattern) error {
	top, err := root.Stat(".")
	if err != nil {
		return err
	}
	return walk{Writer: w, ctx: ctx, patterns: patterns, top: top}.directory(root, ".")
}

// A walk adds the entries below one directory.
type walk struct {
	*Writer
	ctx      context.Context
	patterns []Pattern
	selected bool        // All entries are wanted, whatever patterns say.
	top      fs.FileInfo // For isForeign; may be nil.
}

// directory adds the entries of dir, whose name in the archive is as.
func (w walk) directory(dir *os.Root, as string) error {
	f, err := dir.Open(".")
	if err != nil {
		return named(as, err)
	}
	bases, err := f.Readdirnames(-1)
	if _ = f.Close(); err != nil {
		return named(as, err)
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

// entry adds the entry base of dir as name, as far as it is wanted.
func (w walk) entry(dir *os.Root, base, name string) error {
	leads := w.selected
	if !w.selected {
		w.selected, leads = matchAny(w.patterns, name)
	}
	if excluded, _ := matchAny(w.Exclude, name); excluded || !leads {
		return nil
	}
	info, err := dir.Lstat(base)
	switch {
	case errors.Is(err, fs.ErrNotExist): // It was removed meanwhile.
		return nil
	case err != nil:
		return named(name, err)
	case len(name) > maxName:
		return &BadError{name, fmt.Sprintf("is longer than %d bytes", maxName)}
	case info.IsDir():
		below, err := dir.OpenRoot(base)
		if err != nil {
			return named(name, err)
		}
		defer below.Close() //nolint:errcheck // It was only read.
		if w.selected {
			if err := w.header(tar.TypeDir, name+"/", info, ""); err != nil {
				return err
			}
		}
		return w.directory(below, name)
	case !w.selected:
		return nil
	case info.Mode().IsRegular(): // If it has become a named pipe, opening it must not wait.
		return w.addFile(func() (*os.File, error) { return dir.OpenFile(base, os.O_RDONLY|noWait, 0) }, name, w.top)
	case info.Mode()&fs.ModeSymlink == 0:
		return w.skip(name, "it is a device, a socket or a named pipe")
	}
	target, err := dir.Readlink(base)
	if err != nil {
		return named(name, err)
	}
	if target = filepath.ToSlash(target); !staysInside(name, target) {
		return w.skip(name, fmt.Sprintf("it is a link to %q, which may lead out of the directory", target))
	}
	return w.header(tar.TypeSymlink, name, info, target)
}

// addFile adds the file that open returns, as it is now: its name may have changed hands since it was listed.
func (w *Writer) addFile(open func() (*os.File, error), name string, top fs.FileInfo) error {
	f, err := open()
	if err != nil {
		return named(name, err)
	}
	defer f.Close()
	info, err := f.Stat()
	switch {
	case err != nil:
		return named(name, err)
	case !info.Mode().IsRegular():
		return w.skip(name, "it was replaced meanwhile")
	case top != nil && isForeign(info, top):
		return w.skip(name, "it is a hard link to a file of another user")
	}
	if err := w.header(tar.TypeReg, name, info, ""); err != nil || w.tar == nil {
		return err
	}
	n, err := io.CopyBuffer(w.tar, io.LimitReader(f, info.Size()), w.buffer)
	if err == nil && n < info.Size() {
		return fmt.Errorf("%q has shrunk while it was read", name)
	}
	return err
}

// header begins an entry.
func (w *Writer) header(kind byte, name string, info fs.FileInfo, target string) error {
	// Only the format PAX has fractions of a second, which make needs.
	h := &tar.Header{Typeflag: kind, Name: name, Linkname: target, Mode: int64(info.Mode().Perm()), ModTime: info.ModTime(), Format: tar.FormatPAX}
	if kind == tar.TypeReg {
		h.Size = info.Size()
	}
	if err := w.spend(h.Size, w.MaxSize); err != nil || w.tar == nil {
		return err
	}
	return w.tar.WriteHeader(h)
}

func (w *Writer) skip(name, why string) error {
	if w.Skipped != nil {
		w.Skipped(name, why)
	}
	return nil
}

// named returns the error of a file operation with the name that users know, instead of a part or a temporary one.
func named(name string, err error) error {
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
