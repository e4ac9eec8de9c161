//go:build unix

package worker

import "syscall"

// closeOnExec prevents programs that the worker starts from inheriting fd.
func closeOnExec(fd int) { syscall.CloseOnExec(fd) }
