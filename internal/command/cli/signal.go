package cli

import (
	"context"
	"os"
	"syscall"

	"github.com/tandem-actors/tandem/internal/process/stopsignal"
)

// Abort returns a channel that is closed when a second signal asks to skip the
// orderly part of a stop. It is nil in a context that did not come from [Main].
func Abort(ctx context.Context) <-chan struct{} { return stopsignal.Abort(ctx) }

// IsTerminated reports whether SIGTERM canceled ctx. A sender of SIGTERM usually allows time for an orderly stop,
// whereas a terminal sends other signals.
func IsTerminated(ctx context.Context) bool { return stopsignal.Of(ctx) == syscall.SIGTERM }

// IsHungUp reports whether SIGHUP has ended ctx: the terminal is gone.
func IsHungUp(ctx context.Context) bool { return stopsignal.Of(ctx) == syscall.SIGHUP }

// codesOf maps each stop signal to the exit code of a command that it interrupts.
var codesOf = map[os.Signal]Code{
	os.Interrupt:    Interrupted,
	syscall.SIGTERM: Terminated,
	syscall.SIGHUP:  Hungup,
}

// withSignals returns a context that the first stop signal cancels. The third calls exit with its exit code.
func withSignals(parent context.Context, exit func(int)) (ctx context.Context, stop func()) {
	return stopsignal.Notify(parent, func(sig os.Signal) { exit(int(codesOf[sig])) })
}
