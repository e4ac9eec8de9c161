package statedir

import (
	"errors"
	"fmt"
	"os"
	"syscall"
)

// identify returns the inode of a file and the time of its last change, which no program can set.
func identify(info os.FileInfo) (string, error) {
	s, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return "", errors.ErrUnsupported
	}
	return fmt.Sprint(s.Ino, s.Ctimespec.Nano()), nil
}
