//go:build unix

package process

import "syscall"

// signalGroup sends sig to the process group with that id.
func signalGroup(id int, sig syscall.Signal) { _ = syscall.Kill(-id, sig) }

// Alert sends SIGURG to the program's process group, unless the program has ended. Processes ignore that signal by
// default, so it need not take the safer and slower way through the shim.
func (t *Tree) Alert() {
	select {
	case <-t.exited:
	default:
		signalGroup(t.PID(), syscall.SIGURG)
	}
}

// groupLives reports whether the process group with that id has a member.
func groupLives(id int) bool { return syscall.Kill(-id, 0) == nil }
