//go:build !linux && !darwin

package statedir

import (
	"errors"
	"os"
)

// identify fails here. On Linux and macOS, it returns a text that tells a file from its copies.
func identify(os.FileInfo) (string, error) { return "", errors.ErrUnsupported }
