package shim

import (
	"math"
	"syscall"
	"time"
	"unsafe"
)

const (
	clockMonotonic = 1 // CLOCK_MONOTONIC
	clockBoot      = 7 // CLOCK_BOOTTIME
	absoluteTime   = 1 // TFD_TIMER_ABSTIME

	// watchdogDelay is how long after a deadline the kernel kills a shim that has not acted, such as a stopped one.
	watchdogDelay = 3 * time.Second
	// farthest is the largest time that a timer takes on 32 bits.
	farthest = math.MaxInt32 * int64(time.Second)
)

// bootTime returns the nanoseconds since boot, including those of suspend.
func bootTime() int64 {
	var now syscall.Timespec
	_, _, _ = syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoot, uintptr(unsafe.Pointer(&now)), 0)
	return now.Nano()
}

// An alarm wakes the shim at a deadline. If it is not set again then, the kernel kills the shim.
type alarm struct {
	fd       int32 // Readable at the deadline; -1 if the kernel has refused it.
	watchdog int32 // The timer that sends SIGKILL; -1 if the kernel has refused it.
}

func newAlarm() *alarm {
	a := &alarm{fd: -1}
	if fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, clockBoot, syscall.O_CLOEXEC, 0); errno == 0 {
		a.fd = int32(fd)
	}
	event := struct { // The kernel's struct sigevent, with SIGEV_SIGNAL.
		_      uintptr
		signal int32
		_      [56]byte
	}{signal: int32(syscall.SIGKILL)}
	// This clock stands during suspend, so that a shim which wakes has the time to end its whole tree.
	_, _, errno := syscall.RawSyscall(syscall.SYS_TIMER_CREATE, clockMonotonic, uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&a.watchdog)))
	if errno != 0 {
		a.watchdog = -1
	}
	return a
}

// set moves the alarm to a [bootTime]. 0 turns it off.
func (a *alarm) set(at int64) {
	var wake, kill struct{ _, value syscall.Timespec } // The kernel's struct itimerspec.
	if at != 0 {
		at = min(at, farthest-int64(watchdogDelay))
		wake.value = syscall.NsecToTimespec(at)
		kill.value = syscall.NsecToTimespec(max(0, at-bootTime()) + int64(watchdogDelay))
	}
	_, _, _ = syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, uintptr(a.fd), absoluteTime, uintptr(unsafe.Pointer(&wake)), 0, 0, 0)
	_, _, _ = syscall.RawSyscall6(syscall.SYS_TIMER_SETTIME, uintptr(a.watchdog), 0, uintptr(unsafe.Pointer(&kill)), 0, 0, 0)
}
