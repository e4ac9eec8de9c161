//go:build amd64 || arm64

package worker

import (
	"syscall"
	"unsafe"
)

// A trap shows that a signal has arrived, without handling it. Package os/signal cannot do that: a call of Notify would
// keep the signal from ending a program that does not catch it. So a trap gives the runtime's own handler the flag
// SA_RESETHAND, with which the kernel removes the handler as it calls it. Until the next look at the trap, a second signal
// of the same kind ends the process.
type trap struct {
	signal syscall.Signal
	name   string
	armed  sigaction
}

// A sigaction is the kernel's struct of that name.
type sigaction struct{ handler, flags, restorer, mask uint64 }

const (
	sigDefault   = 0          // SIG_DFL
	sigIgnore    = 1          // SIG_IGN
	resetHandler = 0x80000000 // SA_RESETHAND
)

// setTraps sets a trap for each signal that asks the process to end, unless the program ignores it.
func setTraps() (traps []trap) {
	for _, t := range []trap{{signal: syscall.SIGTERM, name: "SIGTERM"}, {signal: syscall.SIGINT, name: "SIGINT"}} {
		t.armed = t.exchange(nil)
		if t.armed.handler != sigDefault && t.armed.handler != sigIgnore {
			t.armed.flags |= resetHandler
			t.exchange(&t.armed)
			traps = append(traps, t)
		}
	}
	return traps
}

// hasSprung reports whether the signal has arrived since the last call. If so, it sets the trap again.
func (t trap) hasSprung() bool {
	// The kernel leaves the flags as they are, unlike C code that removes the handler.
	if now := t.exchange(nil); now.handler != sigDefault || now.flags != t.armed.flags {
		return false
	}
	t.exchange(&t.armed)
	return true
}

// exchange returns the action for the signal, and replaces it unless next is nil.
func (t trap) exchange(next *sigaction) (old sigaction) {
	const maskSize = 8
	// It fails only for an invalid signal or address.
	_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(t.signal), uintptr(unsafe.Pointer(next)), uintptr(unsafe.Pointer(&old)), maskSize, 0, 0)
	return old
}
