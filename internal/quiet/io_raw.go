//go:build linux && !race

package quiet

import (
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// maxRaw is the size of the largest raw read or write. The runtime cannot interrupt one.
const maxRaw = 32 << 10

// Read is [syscall.Read] for a descriptor that never blocks.
func Read(fd uintptr, b []byte) (int, error) { return call(syscall.SYS_READ, fd, b) }

// Write is [syscall.Write] for a descriptor that never blocks.
func Write(fd uintptr, b []byte) (int, error) { return call(syscall.SYS_WRITE, fd, b) }

func call(trap, fd uintptr, b []byte) (int, error) {
	var n uintptr
	var errno syscall.Errno
	data := unsafe.Pointer(unsafe.SliceData(b))
	if len(b) <= maxRaw && isWatched() {
		n, _, errno = syscall.RawSyscall(trap, fd, uintptr(data), uintptr(len(b)))
	} else {
		n, _, errno = syscall.Syscall(trap, fd, uintptr(data), uintptr(len(b)))
	}
	if errno != 0 {
		return -1, errno
	}
	return int(n), nil
}

// The runtime has one monitor, so these belong to the process.
var (
	began   = time.Now()
	alarm   = sync.OnceValue(func() *time.Timer { return time.AfterFunc(0, func() {}) })
	watched atomic.Int64 // Until when the alarm is far enough ahead, since began.
	counted atomic.Int64 // Until when calls counts.
	calls   atomic.Int64
)

// frequent is how many calls within patience are worth a timer.
const frequent = 16

// isWatched reports whether the runtime's monitor will run soon without being woken.
//
// The monitor of an idle process sleeps until the next timer or ordinary system call. While calls are
// frequent, isWatched keeps a timer 5 to 10 ms ahead. The call that starts it is an ordinary one, so
// that the monitor sees it.
func isWatched() bool {
	now := int64(time.Since(began))
	until := watched.Load()
	if now < until {
		return true
	}
	if now >= counted.Load() {
		counted.Store(now + int64(patience))
		calls.Store(0)
	}
	isAhead := until != 0 && now < until+int64(patience)
	if calls.Add(1) >= frequent {
		isAhead = alarm().Reset(2*patience) && isAhead
		watched.Store(now + int64(patience))
	}
	return isAhead
}
