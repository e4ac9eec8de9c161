//go:build unix

package process

import "syscall"

// signalGroup sends sig to the process group with that id.
func signalGroup(id int, sig syscall.Signal) { _ = syscall.Kill(-id, sig) }

// groupLives reports whether the process group with that id has a member.
func groupLives(id int) bool { return syscall.Kill(-id, 0) == nil }
