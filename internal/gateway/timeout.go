package gateway

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/cluster"
)

// A limit is the time that the work of a request has from some moment on. The zero limit never ends.
type limit struct {
	time      time.Duration
	isDefault bool // It is Config.MaxWait, which does not end a stream that has begun.
	kill      bool
}

// limitsOf returns the limits that count from the arrival of a request, and from the moment when a worker has its work.
// timeout is that of the request, or zero.
func (g *Gateway) limitsOf(in *runInput, timeout time.Duration) (fromRequest, fromWorker limit) {
	l := limit{time: timeout, kill: in.Kill}
	if timeout == 0 && !in.NoTimeout {
		l = limit{time: g.cfg.MaxWait, isDefault: true}
	}
	if in.From == "worker" {
		return limit{}, l
	}
	return l, limit{}
}

// since returns l without the time that has passed since a request has arrived, as during its upload. That time does
// not count against the default, unless the argument is passed on while it arrives.
func (l limit) since(arrival time.Time) limit {
	if l.time > 0 && !l.isDefault {
		l.time = cmp.Or(l.time-time.Since(arrival), -1) // Zero would never end.
	}
	return l
}

// apply starts l. It limits call, the ctx for a call or for the wait for a worker, and stream, the ctx for a stream.
func (l limit) apply(call, stream context.Context) (_, _ context.Context, stop func()) {
	var cause error
	switch {
	case l.isDefault:
		cause = defaultTimeoutError{l.time}
	case l.kill:
		cause = cluster.Kill(context.DeadlineExceeded)
	}
	if l.time == 0 {
		return call, stream, func() {}
	}
	end := time.Now().Add(l.time)
	call, stopCall := context.WithDeadlineCause(call, end, cause)
	if l.isDefault {
		return call, stream, stopCall
	}
	stream, stopStream := context.WithDeadlineCause(stream, end, cause)
	return call, stream, func() { stopCall(); stopStream() }
}

// A defaultTimeoutError ends work whose request has no timeout.
type defaultTimeoutError struct{ after time.Duration }

func (e defaultTimeoutError) Error() string {
	return fmt.Sprintf("the gateway allows %v for a request without X-Request-Timeout or X-Tandem-No-Timeout", e.after)
}

// Unwrap returns [context.DeadlineExceeded].
func (defaultTimeoutError) Unwrap() error { return context.DeadlineExceeded }

// withTimeout returns a context that times out after d, or never if d is zero.
func withTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if d == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, d)
}
