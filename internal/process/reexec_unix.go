//go:build unix

package process

import "syscall"

// closeOnExec keeps the children of this process from inheriting the descriptors.
func closeOnExec(fds ...int) {
	for _, fd := range fds {
		syscall.CloseOnExec(fd)
	}
}
