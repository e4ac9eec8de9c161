package process

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// maxFound bounds the descriptors of a Secrets, whose number grows if programs keep moving directories above secrets.
const maxFound = 256

// A fileID identifies a file or directory, wherever it is.
type fileID struct{ device, inode uint64 }

func idOf(info *unix.Stat_t) fileID { return fileID{uint64(info.Dev), info.Ino} } //nolint:unconvert // Some systems have 32 bits.

// A secret is a file or directory that one of the paths of a Secrets has led to. Its descriptor finds it again after a
// program has moved a directory above it.
type secret struct {
	id      fileID
	fd      int
	path    string // Where it is now, without symbolic links.
	isDir   bool
	isPlace bool
}

// foundSecrets has the secrets that exist.
type foundSecrets []secret

func (f *foundSecrets) close() {
	for _, s := range *f {
		_ = unix.Close(s.fd)
	}
	*f = nil
}

// find returns the secrets and places that exist now, sorted by path. makesPlaces first creates the places, if there is a
// secret.
func (s *Secrets) find(makesPlaces bool) ([]secret, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.found.follow()
	var err error
	for _, path := range s.paths {
		err = errors.Join(err, s.found.add(path, false))
	}
	if makesPlaces && !s.hasPlaces && slices.ContainsFunc(s.found, isSecret) {
		s.hasPlaces = true
		for _, dir := range s.places {
			makeOwnDir(dir)
		}
	}
	for _, dir := range s.places {
		err = errors.Join(err, s.found.add(dir, true))
	}
	return slices.SortedFunc(slices.Values(s.found), func(a, b secret) int { return cmp.Compare(a.path, b.path) }), err
}

func isSecret(s secret) bool { return !s.isPlace }

// follow updates the paths. It forgets what was removed, replaced or renamed, none of which a program can do to a secret.
func (f *foundSecrets) follow() {
	kept := (*f)[:0]
	for _, s := range *f {
		path := pathOf(s.fd)
		if filepath.Base(path) != filepath.Base(s.path) {
			_ = unix.Close(s.fd)
			continue
		}
		s.path = path
		kept = append(kept, s)
	}
	*f = kept
}

// pathOf returns the path of a descriptor. The kernel appends a remark to that of a removed file.
func pathOf(fd int) string {
	path, _ := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd)) // Without /proc, no method passes its trial.
	return path
}

// add adds what path leads to, unless that is known, or out of reach for this process and so for its programs.
func (f *foundSecrets) add(path string, isPlace bool) error {
	var info unix.Stat_t
	if err := unix.Stat(path, &info); err != nil {
		return unlessUnreachable(path, err)
	}
	if i := slices.IndexFunc(*f, func(s secret) bool { return s.id == idOf(&info) }); i >= 0 {
		(*f)[i].isPlace = (*f)[i].isPlace && isPlace
		return nil
	}
	isDir := info.Mode&unix.S_IFMT == unix.S_IFDIR
	if !isDir && info.Mode&unix.S_IFMT != unix.S_IFREG {
		return nil
	}
	if int(info.Uid) != os.Geteuid() && isDenied(path, isDir) { // Its owner could change the permissions.
		return nil
	}
	if len(*f) >= maxFound {
		return fmt.Errorf("%s has been moved too often; restart this process", path)
	}
	fd, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return unlessUnreachable(path, err)
	}
	if unix.Fstat(fd, &info) != nil || info.Nlink == 0 { // As a name like /dev/stdin may lead to.
		return unix.Close(fd)
	}
	*f = append(*f, secret{id: idOf(&info), fd: fd, path: cmp.Or(pathOf(fd), path), isDir: isDir, isPlace: isPlace})
	return nil
}

// unlessUnreachable returns the error of an access to path, or nil if it says that no program gets there either.
func unlessUnreachable(path string, err error) error {
	unreachable := []error{unix.ENOENT, unix.EACCES, unix.EPERM, unix.ENOTDIR, unix.ELOOP, unix.ENAMETOOLONG}
	if slices.Contains(unreachable, err) {
		return nil
	}
	return &os.PathError{Op: "open", Path: path, Err: err}
}

// isDenied reports whether the user of this process may not enter a directory, or read a file.
func isDenied(path string, isDir bool) bool {
	permission := uint32(unix.R_OK)
	if isDir {
		permission = unix.X_OK
	}
	return errors.Is(unix.Access(path, permission), unix.EACCES)
}

// makeOwnDir creates a missing directory, if it can. It creates none in that of another user, who could not use it.
func makeOwnDir(dir string) {
	var info unix.Stat_t
	above := dir
	for errors.Is(unix.Stat(above, &info), fs.ErrNotExist) {
		above = filepath.Dir(above)
	}
	if int(info.Uid) == os.Geteuid() && above != "/" {
		_ = os.MkdirAll(dir, 0o700) // Where this process cannot write, neither can others of its user.
	}
}

// holds reports whether path is dir, or is below it. Both are absolute, and have no symbolic links.
func holds(dir, path string) bool {
	rest, ok := strings.CutPrefix(path, strings.TrimSuffix(dir, "/"))
	return ok && (rest == "" || rest[0] == '/')
}

// lacksPlaces reports whether the places are yet to be created.
func (s *Secrets) lacksPlaces() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.hasPlaces
}
