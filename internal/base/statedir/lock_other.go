//go:build !unix

package statedir

import (
	"errors"
	"os"
)

// LockFile fails, because files are locked only on Unix.
func LockFile(*os.File) error { return errors.ErrUnsupported }

// ShareFile fails as [LockFile] does. On Unix, it takes a lock that several readers can hold at once.
func ShareFile(*os.File) error { return errors.ErrUnsupported }
