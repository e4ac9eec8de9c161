//go:build unix && !linux

package process

import (
	"os"
	"syscall"
)

// withoutTerminal puts a program into a Unix session of its own, so it has no terminal. That
// makes it the leader of a process group, too.
func withoutTerminal() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// endedBy returns the signal that ended a process.
func endedBy(s *os.ProcessState) syscall.Signal {
	if status, ok := s.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return status.Signal()
	}
	return 0
}
