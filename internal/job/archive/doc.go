// Package archive moves files between machines, as a stream in the tar format. Neither end trusts the other, or the
// files themselves.
//
// An archive has directories, regular files and symbolic links, with their permissions and the times of their last
// change. It has no owners, and no bits such as setuid. It ends with its two zero blocks, so that other data can follow
// it in the stream.
//
// # Staying inside
//
// All access goes through an [os.Root]. Besides that:
//
//   - A name is relative, and has no "..".
//   - Nothing is written through a symbolic link, or into a file that exists: a new file replaces the old name.
//   - The target of a link is relative, has ".." only at its start, and has no more of them than the link has
//     directories above it. So no chain of links leads out either.
//
// A [Writer] leaves out what breaks these rules, and says so. [Read] and a [Tree] fail on it.
package archive

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"strings"
)

const (
	// MaxEntries is how many files, directories and links an archive may have.
	// Limit (pools): Number of a job's files: {} in each direction, with paths of {maxName bytes}. The job fails.
	MaxEntries = 1_000_000
	maxName    = 4096 // Linux takes no longer path.
)

// ErrTooLarge is returned for an archive whose files together exceed the caller's limit.
var ErrTooLarge = errors.New("the files are too large")

// A BadError says why an archive cannot be unpacked anywhere. The fault is the sender's.
type BadError struct {
	Name string // The entry; empty if the stream is at fault.
	Why  string
}

func (e *BadError) Error() string {
	if e.Name == "" {
		return "the archive " + e.Why
	}
	return fmt.Sprintf("%.200q %s", e.Name, e.Why)
}

// Clean returns the shortest form of a name with slashes. It fails unless the name stays inside a directory.
func Clean(name string) (string, error) {
	hasNativeSeparator := filepath.Separator != '/' && strings.ContainsRune(name, filepath.Separator) // A backslash on Windows.
	switch {
	case len(name) > maxName:
		return "", &BadError{name, fmt.Sprintf("is longer than %d bytes", maxName)}
	case name == "" || strings.ContainsRune(name, 0) || hasNativeSeparator:
		return "", &BadError{name, "is not a valid name"}
	case !filepath.IsLocal(name) || strings.Contains("/"+name+"/", "/../"):
		return "", &BadError{name, `must be a relative path without ".."`}
	}
	return path.Clean(name), nil
}

// staysInside reports whether a link with that clean name and that target is certain to stay inside the archive's root.
// The target must be relative. It may have ".." only at its start, and no more often than the link has directories
// above it.
func staysInside(name, target string) bool {
	levelsLeft, isAtStart := strings.Count(name, "/"), true
	if target == "" || path.IsAbs(target) || filepath.VolumeName(target) != "" {
		return false
	}
	for element := range strings.SplitSeq(filepath.ToSlash(target), "/") {
		switch element {
		case "", ".":
		case "..": // After a name, which may be a link, nobody can tell where this leads.
			if levelsLeft--; levelsLeft < 0 || !isAtStart {
				return false
			}
		default:
			isAtStart = false
		}
	}
	return true
}

// A budget counts the entries and the bytes of an archive.
type budget struct {
	entries int
	size    int64
}

// spend counts one entry of size bytes, and fails if the archive exceeds MaxEntries or maxSize bytes in all. A maxSize
// of 0 sets no limit.
func (b *budget) spend(size, maxSize int64) error {
	if b.entries++; b.entries > MaxEntries {
		return &BadError{Why: fmt.Sprintf("has more than %d entries", MaxEntries)}
	}
	if maxSize > 0 && size > maxSize-b.size {
		return ErrTooLarge
	}
	b.size += size
	return nil
}
