//go:build amd64 || arm64

package worker

import (
	"sync/atomic"
	"syscall"
	"unsafe"
)

// This file shows that a signal has arrived, without handling it. Package os/signal cannot do that: a call of Notify would
// keep the signal from ending a program that does not catch it. So the kernel first calls a trap, which is written in
// assembly. The trap sets trappedSignal, and jumps to runtimeHandler.
var (
	trappedSignal  uint32
	runtimeHandler uintptr
)

// trapAddress returns the address of the trap.
func trapAddress() uintptr

// A sigaction is the kernel's struct of that name.
type sigaction struct{ handler, flags, restorer, mask uintptr }

// setTraps sets the trap for each signal that asks the process to end, unless the program ignores it, or C code handles it.
func setTraps() {
	runtimeHandler = exchangeAction(syscall.SIGURG, nil).handler // The runtime has one handler for all signals.
	const sigIgnore = 1                                          // SIG_IGN, which follows SIG_DFL.
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		if action := exchangeAction(sig, nil); action.handler == runtimeHandler && action.handler > sigIgnore {
			action.handler = trapAddress()
			exchangeAction(sig, &action)
		}
	}
}

// trapped returns the name of the latest signal that has arrived, or "".
func trapped() string {
	switch syscall.Signal(atomic.LoadUint32(&trappedSignal)) {
	case syscall.SIGTERM:
		return "SIGTERM"
	case syscall.SIGINT:
		return "SIGINT"
	default:
		return ""
	}
}

// exchangeAction returns the action for sig, and replaces it unless next is nil.
func exchangeAction(sig syscall.Signal, next *sigaction) (old sigaction) {
	const maskSize = 8
	// It fails only for an invalid signal or address.
	_, _, _ = syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(next)), uintptr(unsafe.Pointer(&old)), maskSize, 0, 0)
	return old
}
