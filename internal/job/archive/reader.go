package archive

import (
	"archive/tar"
	"context"
	"fmt"
	"io"
	"io/fs"
	"time"
)

// An Entry is a directory, a file or a link of an archive.
type Entry struct {
	Name    string      // Clean, see [Clean].
	Mode    fs.FileMode // The permissions, with [fs.ModeDir] or [fs.ModeSymlink].
	ModTime time.Time
	Size    int64
	Content io.Reader // Of a file. It is valid until the next entry.
	Target  string    // Of a symbolic link. Its form keeps it inside.
	// SameAs is the earlier file of which this is a hard link, or empty.
	SameAs string
}

// IsLink reports whether e is a symbolic link.
func (e *Entry) IsLink() bool { return e.Mode&fs.ModeSymlink != 0 }

// Read calls each for the entries of one archive, and reads not a byte more from r. The files together may have maxSize
// bytes, unless that is 0. An error of r is returned as it is. When ctx is done, Read stops, also within a file.
func Read(ctx context.Context, r io.Reader, maxSize int64, each func(*Entry) error) error {
	// source saves a failure of the stream in from.err, and treats an early EOF as one.
	from := &source{Reader: r}
	entries := tar.NewReader(from)
	content := stoppable{ctx, entries}
	for spent := new(budget); ctx.Err() == nil; {
		h, err := entries.Next()
		switch {
		case err == io.EOF: //nolint:errorlint // Only a bare EOF is the end of the archive.
			return nil
		case err != nil:
			err = &BadError{Why: "is not in the tar format: " + err.Error()}
		// A global header, as from git archive, is skipped, but counts against the limit on entries.
		case h.Typeflag == tar.TypeXGlobalHeader:
			err = spent.spend(0, 0)
		default:
			e := &Entry{Content: &content}
			if err = e.parse(h); err == nil {
				err = spent.spend(e.Size, maxSize)
			}
			if err == nil {
				err = each(e)
			}
		}
		// A failed stream or a cancel is the real reason for any other error, and takes precedence.
		if from.err != nil {
			return from.err
		} else if err != nil && ctx.Err() == nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// parse fills in e from a tar header. It rejects names and link targets that may lead out of the directory, and special
// files such as devices.
func (e *Entry) parse(h *tar.Header) (err error) {
	if e.Name, err = Clean(h.Name); err != nil {
		return err
	}
	e.Mode = fs.FileMode(h.Mode).Perm()
	e.ModTime = h.ModTime
	e.Size = max(0, h.Size)
	switch h.Typeflag {
	// A regular file needs nothing more.
	case tar.TypeReg, tar.TypeGNUSparse:
	case tar.TypeDir:
		e.Mode |= fs.ModeDir
	case tar.TypeSymlink:
		e.Mode, e.Target = e.Mode|fs.ModeSymlink, h.Linkname
		if !staysInside(e.Name, e.Target) {
			return e.errLeadsOut()
		}
	// A hard link names an earlier file of the archive.
	case tar.TypeLink:
		if e.SameAs, err = Clean(h.Linkname); err != nil {
			return errNoEarlierFile(e.Name, h.Linkname)
		}
	default:
		return &BadError{e.Name, "is not a file, a directory or a link"}
	}
	return nil
}

func (e *Entry) errLeadsOut() error {
	return &BadError{e.Name, fmt.Sprintf("is a link to %.200q, which may lead out of the directory", e.Target)}
}

func errNoEarlierFile(name, target string) error {
	return &BadError{name, fmt.Sprintf("is a hard link to %.200q, which is no earlier file of the archive", target)}
}

// A source is a stream that must not end. Package tar would take an end between two entries for that of the archive.
type source struct {
	io.Reader
	err error // Why a read has failed.
}

// Read turns the end of the stream into an error, because a complete archive ends with its own marker before that. It
// saves the error, so that a failed stream can be told from a malformed archive.
func (s *source) Read(p []byte) (n int, err error) {
	switch n, err = s.Reader.Read(p); {
	// An error that comes with data is put off, because the next read gets it again.
	case err == nil || n > 0:
		return n, nil
	case err == io.EOF:
		err = &BadError{Why: "is incomplete"}
	}
	s.err = err
	return 0, err
}

// A stoppable is a reader that fails once ctx is done. The holes of a sparse file need no byte of the stream, so the
// end of the stream would not stop them.
type stoppable struct {
	ctx context.Context
	r   io.Reader
}

func (s *stoppable) Read(p []byte) (int, error) {
	if s.ctx.Err() != nil {
		return 0, context.Cause(s.ctx)
	}
	return s.r.Read(p)
}
