// Package forbid takes features of Linux from the processes that a test starts, as the runtimes of containers do.
package forbid

import (
	"runtime"
	"syscall"
	"testing"
	"unsafe"
)

// Numbers that are the same on all processors.
const (
	clone3                = 435
	landlockCreateRuleset = 444
	setNoNewPrivileges    = 38
	seccompFilter         = 2
	returnErrno           = 0x00050000
	returnAllow           = 0x7fff0000
)

// Offsets in the data of a filter.
const (
	callNumber    = 0
	firstArgument = 16 // Its low half, on little-endian processors.
)

// Namespaces keeps the processes that the calling goroutine starts from starting others in new namespaces.
func Namespaces(t *testing.T) {
	t.Helper()
	refuse(t, clone3) // A filter cannot see its flags.
	install(t,
		load(callNumber), unless(syscall.BPF_JEQ, syscall.SYS_CLONE, 3),
		load(firstArgument), unless(syscall.BPF_JSET, syscall.CLONE_NEWUSER|syscall.CLONE_NEWNS, 1),
		answer(returnErrno|uint32(syscall.EPERM)), answer(returnAllow))
}

// Landlock makes the processes that the calling goroutine starts see a kernel without Landlock.
func Landlock(t *testing.T) {
	t.Helper()
	refuse(t, landlockCreateRuleset)
}

// NeedLandlock skips the test unless the kernel has Landlock in at least version 2.
func NeedLandlock(t *testing.T) {
	t.Helper()
	if version, _, errno := syscall.Syscall(landlockCreateRuleset, 0, 0, 1); errno != 0 || version < 2 {
		t.Skipf("it needs version 2 of Landlock, and the kernel has %d: %v", int(version), errno)
	}
}

func refuse(t *testing.T, call uint32) {
	t.Helper()
	install(t, load(callNumber), unless(syscall.BPF_JEQ, call, 1), answer(returnErrno|uint32(syscall.ENOSYS)), answer(returnAllow))
}

func load(offset uint32) syscall.SockFilter {
	return syscall.SockFilter{Code: syscall.BPF_LD | syscall.BPF_W | syscall.BPF_ABS, K: offset}
}

// unless skips instructions unless the loaded value passes the test.
func unless(test uint16, value uint32, skipped uint8) syscall.SockFilter {
	return syscall.SockFilter{Code: syscall.BPF_JMP | test | syscall.BPF_K, K: value, Jf: skipped}
}

func answer(value uint32) syscall.SockFilter {
	return syscall.SockFilter{Code: syscall.BPF_RET | syscall.BPF_K, K: value}
}

// install gives the calling goroutine a thread of its own with a filter of seccomp. The thread ends with the goroutine.
func install(t *testing.T, filter ...syscall.SockFilter) {
	t.Helper()
	runtime.LockOSThread()
	program := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_PRCTL, setNoNewPrivileges, 1, 0, 0, 0, 0)
	if errno == 0 {
		_, _, errno = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_SECCOMP, seccompFilter, uintptr(unsafe.Pointer(&program)))
	}
	if errno != 0 {
		t.Skip("it needs seccomp:", errno)
	}
}
