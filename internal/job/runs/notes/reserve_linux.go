package notes

import (
	"os"

	"golang.org/x/sys/unix"
)

// reserve sets aside room for a file to grow to size, if its disk has that.
func reserve(disk *os.File, size int64) {
	_ = unix.Fallocate(int(disk.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, size)
}
