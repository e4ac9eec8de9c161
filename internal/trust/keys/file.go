package keys

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/tandem-actors/tandem/internal/base/usertext"
)

// The files of a directory of keys.
const (
	Node      = "node"
	Registrar = "registrar"
	Tokens    = "tokens"
)

const (
	maxFile      = 64 << 10 // size limit of a keyring or certificate
	maxTokenFile = 64 << 20 // size limit of the tokens file
)

// ReloadInterval is the time between two reads of a file, except after [Replace]. After that long, all users see a change.
const ReloadInterval = time.Second

// An Error says what is wrong with a file of keys, and what to do.
type Error struct {
	Path string
	Err  error
	Hint string
}

// Error names the file and what is wrong with it, never what it holds.
func (e *Error) Error() string { return fmt.Sprintf("keys: %s: %v", e.Path, e.Err) }

// Unwrap returns what is wrong.
func (e *Error) Unwrap() error { return e.Err }

// A file caches the parsed contents of a file. If the file becomes unusable, the last good value stays in effect.
type file[T any] struct {
	source source
	parse  func(text string) (T, error)

	mu    sync.Mutex // guards value and the mutable fields of source
	value T
}

// open reads the file for the first time.
func open[T any](dir, name string, parse func(text string) (T, error)) (*file[T], error) {
	f := &file[T]{source: source{path: filepath.Join(dir, name)}, parse: parse}
	_, err := f.get()
	return f, err
}

// get returns the last good value, and the error of the latest read, if any.
func (f *file[T]) get() (T, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.source.poll(func(text string) error {
		value, err := f.parse(text)
		if err == nil {
			f.value = value
		}
		return err
	})
	return f.value, err
}

// A source reads a file again on demand, at most once per ReloadInterval. It is not safe for concurrent use.
type source struct {
	path string
	read func(path string, limit int64) (string, error) // If nil, readText.

	disk   diskAccess
	readAt time.Time
	own    *digest           // what lastReplaced said before that read
	sum    [sha256.Size]byte // hash of the text that was last accepted
	err    error             // why the latest read failed, or nil
}

// poll calls refresh if a read is due. It returns the error of the latest read, if any.
func (s *source) poll(accept func(text string) error) error {
	now, own := time.Now(), lastReplaced(s.path)
	if s.readAt.IsZero() || now.Sub(s.readAt) >= ReloadInterval || own != s.own {
		s.err = s.refresh(accept) // It may use the time of the previous read.
		s.readAt, s.own = now, own
	}
	return s.err
}

// refresh reads the file, and calls accept if its contents have changed.
func (s *source) refresh(accept func(text string) error) error {
	text, err := s.text()
	if err != nil {
		return err
	}
	sum := sha256.Sum256([]byte(text))
	if sum == s.sum {
		return nil
	}
	err = accept(text)
	if e, ok := errors.AsType[*Error](err); ok {
		return e // It already has a more specific hint.
	}
	if err != nil {
		return &Error{s.path, err, "write the file anew: tandem keys new makes one that works"}
	}
	s.sum = sum
	return nil
}

// text reads the file. Only the first read may take any time, because no request waits for that one.
func (s *source) text() (string, error) {
	if s.read == nil {
		s.read = readText
	}
	if s.readAt.IsZero() {
		return s.read(s.path, maxFile)
	}
	return inTime(&s.disk, s.read, s.path, maxFile)
}

// stat describes a file, and fails if it is larger than limit or accessible to all users of this host. Certificates are
// not secret, so they only must not be writable by all users.
func stat(path string, limit int64) (fs.FileInfo, error) {
	strangers, do := fs.FileMode(0o007), "read"
	if filepath.Ext(path) == ".crt" {
		strangers, do = 0o002, "write"
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &Error{path, fs.ErrNotExist, "make a directory of keys with tandem keys new DIR, and give every host a copy"}
	case errors.Is(err, syscall.ENOTDIR):
		return nil, &Error{path, syscall.ENOTDIR, "name the directory of keys, not a file in it"}
	case err != nil:
		return nil, &Error{path, errors.Unwrap(err), hintReadable}
	case info.Mode().Perm()&strangers != 0 && runtime.GOOS != "windows": // Windows has no modes, and Go reports 0666.
		return nil, &Error{
			path, fmt.Errorf("every user of this host can %s it (mode %04o)", do, info.Mode().Perm()),
			"chmod o= " + path + "; in Kubernetes, mount the Secret with defaultMode 0440 and an fsGroup",
		}
	case info.Size() > limit:
		return nil, tooLarge(path, limit)
	}
	return info, nil
}

const hintReadable = "the user of this process must be able to read it"

func tooLarge(path string, limit int64) error {
	return &Error{path, fmt.Errorf("it has too many bytes: more than %d", limit), "is it another file?"}
}

// read returns the bytes of a file that passes stat. A pipe has no size, so read checks the limit, too.
func read(path string, limit int64) ([]byte, error) {
	info, err := stat(path, limit)
	if err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, &Error{path, errors.Unwrap(err), hintReadable}
	}
	defer f.Close()
	data := bytes.NewBuffer(make([]byte, 0, info.Size()+bytes.MinRead))
	switch n, err := data.ReadFrom(io.LimitReader(f, limit+1)); {
	case err != nil:
		return nil, &Error{path, errors.Unwrap(err), hintReadable}
	case n > limit:
		return nil, tooLarge(path, limit)
	}
	return data.Bytes(), nil
}

// readText reads a file that passes stat, and normalizes its encoding and line breaks.
func readText(path string, limit int64) (string, error) {
	data, err := read(path, limit)
	return usertext.Decode(data), err
}
