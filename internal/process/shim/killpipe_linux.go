package shim

import "syscall"

// A killPipe makes the kernel kill a process group when the shim dies. It is a pipe of which only the shim has both
// ends. Each end asks for SIGKILL in place of SIGIO, which the kernel sends when it closes the other end.
//
// The kernel remembers the group itself and not its ID, so it never kills a later group with that ID. It does not
// kill the processes of another user unless the shim is root.
type killPipe []int

// newKillPipe returns a pipe without a group. After a failure, the pipe has no effect.
func newKillPipe() killPipe {
	p := make(killPipe, 2)
	if syscall.Pipe2(p, syscall.O_CLOEXEC) != nil {
		return nil
	}
	for _, fd := range p {
		fcntl(fd, syscall.F_SETSIG, int(syscall.SIGKILL))
		fcntl(fd, syscall.F_SETFL, syscall.O_ASYNC)
	}
	return p
}

// setGroup makes id the process group that dies with the shim, instead of any earlier one.
func (p killPipe) setGroup(id int) {
	for _, fd := range p {
		fcntl(fd, syscall.F_SETOWN, -id)
	}
}

// fcntl returns the result of that system call, which is -1 after a failure.
func fcntl(fd, command, arg int) int {
	result, _, _ := syscall.RawSyscall(syscall.SYS_FCNTL, uintptr(fd), uintptr(command), uintptr(arg))
	return int(result)
}
