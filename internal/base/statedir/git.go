package statedir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	ignoreFile = ".gitignore"
	ignoreNote = "# Tandem keeps keys or data here, which do not belong in a repository.\n"
)

// OpenOwn is [Open] for a directory that has only Tandem's files. It also calls [KeepOutOfGit].
func OpenOwn(path string) (*Dir, error) {
	dir, err := Open(path)
	if err != nil {
		return nil, err
	}
	return dir, KeepOutOfGit(path)
}

// KeepOutOfGit makes git ignore all files in the directory at path. It leaves a .gitignore that is there. It also
// leaves the working directory, and the top of a repository or of a Go module, whose other files are the user's.
func KeepOutOfGit(path string) error {
	if isWorkingDir(path) {
		return nil
	}
	return ignore(path, "*\n")
}

// KeepFileOutOfGit is [KeepOutOfGit] for one file and its lock, in a directory where the user may keep others.
func KeepFileOutOfGit(path string) error {
	return ignore(filepath.Dir(path), ignoreFile+"\n*"+filepath.Base(path)+"*\n")
}

func ignore(path, patterns string) error {
	for _, name := range []string{ignoreFile, ".git", "go.mod"} {
		if _, err := os.Lstat(filepath.Join(path, name)); !errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	if err := ReplacePrivate(filepath.Join(path, ignoreFile), []byte(ignoreNote+patterns)); err != nil {
		return fmt.Errorf("keep %s out of git: %w", path, err)
	}
	return nil
}

func isWorkingDir(path string) bool {
	dir, dirErr := os.Stat(path)
	working, err := os.Stat(".")
	return dirErr == nil && err == nil && os.SameFile(dir, working)
}
