package store

import "syscall"

// releasePages tells the kernel that size bytes of a shared mapping at addr are not needed now.
func releasePages(addr uintptr, size int64) {
	_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, addr, uintptr(size), syscall.MADV_DONTNEED) // It is only advice.
}
