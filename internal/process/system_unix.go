//go:build unix && !linux

package process

import (
	"os"
	"syscall"
)

// apart puts a program into a session of its own, so it has no terminal. That
// makes it the leader of a process group, too.
func apart() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }

// signalGroup sends sig to the group of p.
func signalGroup(p *os.Process, sig syscall.Signal) { _ = syscall.Kill(-p.Pid, sig) }

// endedBy returns the signal that ended a process.
func endedBy(s *os.ProcessState) syscall.Signal {
	if status, ok := s.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return status.Signal()
	}
	return 0
}

// groupLives reports whether the group of p has a process.
func groupLives(p *os.Process) bool { return syscall.Kill(-p.Pid, 0) == nil }
