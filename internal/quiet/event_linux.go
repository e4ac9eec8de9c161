package quiet

import (
	"encoding/binary"
	"os"

	"golang.org/x/sys/unix"
)

// newEvent returns an eventfd, or nil if the process may not have one.
func newEvent() *os.File {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil
	}
	return os.NewFile(uintptr(fd), "seat")
}

var one = binary.NativeEndian.AppendUint64(nil, 1)

// signal makes the poller report an eventfd. Nobody needs to read it: the poller reports every write.
func signal(fd uintptr) {
	_, _ = Write(fd, one) // It fails only when its counter of 64 bits is full.
}
