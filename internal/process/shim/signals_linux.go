package shim

import (
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"unsafe"
)

// endSignals ask this process to end.
var endSignals = [...]syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT}

// hasCaught says that one of endSignals has arrived in Go.
var hasCaught atomic.Bool

// catchSignals makes a signal that asks this process to end count as the end of the host. Catching the signals also keeps
// programs from inheriting them as ignored, if the host ignores them.
//
// Any thread may take a signal from the kernel, and then wait long for a processor before Go hears of it. So the handlers
// are set to work once: the kernel removes one in the step in which it hands out the signal, and isSignaled sees that.
// A second signal before the handlers are back kills the shim, and its host ends the tree.
func catchSignals() {
	signals := make(chan os.Signal, 1)
	var lasting [len(endSignals)]action
	for i, sig := range endSignals {
		signal.Notify(signals, sig)
		lasting[i], _ = swapAction(sig, nil) // After a failure, the next call fails, too.
		once := lasting[i]
		once.flags |= resetHandler
		_, _ = swapAction(sig, &once)
	}
	go func() {
		<-signals
		hasCaught.Store(true)
		for i, sig := range endSignals {
			_, _ = swapAction(sig, &lasting[i])
		}
		refuseOrders()
	}()
}

// refuseOrders ends the socket for reading, as the end of the host does. The shim can still report.
func refuseOrders() { _ = syscall.Shutdown(hostFD, syscall.SHUT_RD) }

// isSignaled reports whether a signal has asked this process to end.
func isSignaled() bool {
	for _, sig := range endSignals {
		if now, ok := swapAction(sig, nil); ok && now.handler == 0 {
			return true
		}
	}
	return hasCaught.Load() // It is set before the handlers are back.
}

// An action is the kernel's struct sigaction. MIPS has another layout, and refuses the size of the mask.
type action struct {
	handler, flags uintptr
	_              [2]uint64
}

const resetHandler = 0x80000000 // SA_RESETHAND

// swapAction returns the action of sig, and replaces it unless next is nil.
func swapAction(sig syscall.Signal, next *action) (old action, ok bool) {
	const maskSize = 8
	_, _, errno := syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(sig), uintptr(unsafe.Pointer(next)), uintptr(unsafe.Pointer(&old)), maskSize, 0, 0)
	return old, errno == 0
}

// noteSignal adds the record [Signaled] if that is due. A shutdown signals the shim along with its program, whose exit
// status or answer then does not say whether the work is complete.
func (t *tree) noteSignal() {
	if !t.exited && isSignaled() {
		t.pending = appendRecord(t.pending, Signaled, 0)
	}
}
