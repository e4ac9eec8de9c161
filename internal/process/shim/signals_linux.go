package shim

import (
	"os"
	"os/signal"
	"syscall"
)

// endSignals ask this process to end.
var endSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT}

// firstSignal keeps the first of endSignals that has come. Nobody reads it.
var firstSignal = make(chan os.Signal, 1)

// catchSignals makes a signal that asks this process to end count as the end of the host. Catching the signals also keeps
// programs from inheriting them as ignored, if the host ignores them.
func catchSignals() {
	signals := make(chan os.Signal, 1)
	signal.Notify(firstSignal, endSignals...)
	signal.Notify(signals, endSignals...)
	go func() {
		<-signals
		refuseOrders()
	}()
}

// refuseOrders ends the socket for reading, as the end of the host does. The shim can still report.
func refuseOrders() { _ = syscall.Shutdown(hostFD, syscall.SHUT_RD) }

// isSignaled reports whether a signal has asked this process to end.
func isSignaled() bool {
	// A goroutine delivers the signals, and may be behind. Stop waits for it.
	barrier := make(chan os.Signal, 1)
	signal.Notify(barrier, syscall.SIGTERM)
	signal.Stop(barrier)
	return len(firstSignal) > 0
}

// noteSignal adds the record [Signaled] if that is due. A shutdown signals the shim along with its program, whose exit
// status or answer then does not say whether the work is complete.
func (t *tree) noteSignal() {
	if !t.exited && isSignaled() {
		t.pending = appendRecord(t.pending, Signaled, 0)
	}
}
