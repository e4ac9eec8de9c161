// Package appcode knows the source files of apps and other workers. It tells whether they have changed, watches them,
// and saves them for workers that start while the files are being edited.
package appcode

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
)

// A Code is what the workers of a pool run. The Python package reports that of an app as JSON. It is never changed.
type Code struct {
	// Sources has the text of the program's own files, by absolute path. It is nil for a file that the program would
	// import if it existed.
	Sources map[string][]byte `json:"sources"`
	// Folders are those in which each new Python file belongs to the program.
	Folders []string `json:"folders"`
	// Libraries changes when an installed package of the program does.
	Libraries string `json:"libraries"`
	// Errors has the syntax errors of Sources. A program starts despite those in files that it imports only later.
	Errors map[string]string `json:"errors"`
	// IsPartial is set if the program may have further files.
	IsPartial bool `json:"partial"`
}

// Version returns a hash of c, or "" if c is nil.
func (c *Code) Version() string {
	if c == nil {
		return ""
	}
	hash := sha256.New()
	fmt.Fprintln(hash, c.Libraries)
	for _, path := range slices.Sorted(maps.Keys(c.Sources)) {
		if text := c.Sources[path]; text != nil {
			fmt.Fprintf(hash, "%q %x\n", path, sha256.Sum256(text))
		}
	}
	return fmt.Sprintf("%.16x", hash.Sum(nil))
}

// Hash returns a short hash of the sources of c, or "" if c is nil. Unlike the version, it is the same on all machines
// that have these files, in whatever folder.
func (c *Code) Hash() string {
	if c == nil {
		return ""
	}
	var files []string
	for path, text := range c.Sources {
		if text != nil {
			files = append(files, fmt.Sprintf("%q %x", filepath.Base(path), sha256.Sum256(text)))
		}
	}
	slices.Sort(files)
	sum := sha256.Sum256(fmt.Append(nil, files))
	return fmt.Sprintf("%x", sum[:4])
}

// IsComplete reports whether an equal version means that the program is unchanged. c may be nil.
func (c *Code) IsComplete() bool { return c != nil && !c.IsPartial }

// CheckSince returns the syntax error of a file that had none in old. Both codes may be nil.
func (c *Code) CheckSince(old *Code) error {
	if c == nil || old == nil {
		return nil
	}
	for _, path := range slices.Sorted(maps.Keys(c.Errors)) {
		if old.Errors[path] == "" {
			return fmt.Errorf("a module cannot be imported:\n%s", c.Errors[path])
		}
	}
	return nil
}
