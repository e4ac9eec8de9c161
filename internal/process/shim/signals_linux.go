package shim

import (
	"os"
	"os/signal"
	"syscall"
	"unsafe"
)

// endSignals ask this process to end.
var endSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT}

// firstSignal keeps the first of endSignals that has come. Nobody reads it.
var firstSignal = make(chan os.Signal, 1)

// catchSignals makes a signal that asks this process to end count as the end of the host. Catching the signals also keeps
// programs from inheriting them as ignored, if the host ignores them.
//
// Any thread may take a signal from the kernel, and then wait long for a processor before Go hears of it. So the handler of
// SIGTERM, which a shutdown sends, is set to work once: the kernel removes it in the step in which it hands out the signal, and
// isSignaled sees that. A second SIGTERM before the handler is back kills the shim, and its host ends the tree.
func catchSignals() {
	signals := make(chan os.Signal, 1)
	signal.Notify(firstSignal, endSignals...)
	signal.Notify(signals, endSignals...)
	lasting, _ := swapAction(nil) // After a failure, the later calls fail, too.
	once := lasting
	once.flags |= resetHandler
	_, _ = swapAction(&once)
	go func() {
		<-signals
		_, _ = swapAction(&lasting)
		refuseOrders()
	}()
}

// refuseOrders ends the socket for reading, as the end of the host does. The shim can still report.
func refuseOrders() { _ = syscall.Shutdown(hostFD, syscall.SHUT_RD) }

// isSignaled reports whether a signal has asked this process to end.
func isSignaled() bool {
	if now, ok := swapAction(nil); ok && now.handler == 0 {
		return true
	}
	// A goroutine delivers the other signals, and may be behind. Stop waits for it.
	barrier := make(chan os.Signal, 1)
	signal.Notify(barrier, syscall.SIGHUP)
	signal.Stop(barrier)
	return len(firstSignal) > 0
}

// An action is the kernel's struct sigaction. MIPS has another layout, and refuses the size of the mask.
type action struct {
	handler, flags uintptr
	_              [2]uint64
}

const resetHandler = 0x80000000 // SA_RESETHAND

// swapAction returns the action of SIGTERM, and replaces it unless next is nil.
func swapAction(next *action) (old action, ok bool) {
	const maskSize = 8
	_, _, errno := syscall.RawSyscall6(syscall.SYS_RT_SIGACTION, uintptr(syscall.SIGTERM), uintptr(unsafe.Pointer(next)), uintptr(unsafe.Pointer(&old)), maskSize, 0, 0)
	return old, errno == 0
}

// noteSignal adds the record [Signaled] if that is due. A shutdown signals the shim along with its program, whose exit
// status or answer then does not say whether the work is complete.
func (t *tree) noteSignal() {
	if !t.exited && isSignaled() {
		t.pending = appendRecord(t.pending, Signaled, 0)
	}
}
