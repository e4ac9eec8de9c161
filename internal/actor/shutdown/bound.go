// Package shutdown has the helpers for shutting work down: how long a shutdown may take, which goroutines did
// not end in time, and which of several failures are returned. It knows neither actors nor contexts.
package shutdown

import (
	"context"
	"sync/atomic"
	"time"
)

// A Bound is how long something may take to end after its cancel. It grows with nesting: code that waits for a
// task gets CancelGrace more than that task. So if a task ignores its cancel, its direct waiter abandons it in
// time, and is not abandoned in turn.
type Bound struct {
	limits *Limits
	needs  atomic.Int64        // The current bound, as a time.Duration. It only grows.
	above  func(time.Duration) // Tells whatever waits for this one that the bound has grown. It may be nil.
}

// Limits say how long anything on a node may take to end.
type Limits struct {
	Hard  <-chan struct{} // Closed when all grace periods are cut short.
	Grace time.Duration   // For a canceled task: CancelGrace.
	More  time.Duration   // Extra time for a waiter to report for whom it waited: a Heartbeat.
}

// Init sets the bound to l.Grace. above, which may be nil, is called whenever the bound grows.
func (b *Bound) Init(l *Limits, above func(time.Duration)) {
	b.limits, b.above = l, above
	b.Raise(l.Grace)
}

// Get returns the current bound.
func (b *Bound) Get() time.Duration { return time.Duration(b.needs.Load()) }

// Raise makes the bound at least d.
func (b *Bound) Raise(d time.Duration) {
	if Raise(&b.needs, d) && b.above != nil {
		b.above(Clamp(d))
	}
}

// Hold raises the bound so that it covers waiting for something that may take d to end.
func (b *Bound) Hold(d time.Duration) { b.Raise(d + b.limits.Grace) }

// Wait waits until ended is closed. It returns false if the bound, which may grow meanwhile, passes first, or if
// Limits.Hard is closed. The bound counts from the call, and Wait adds Limits.More to it.
func (b *Bound) Wait(ended <-chan struct{}) bool {
	select {
	case <-ended: // This spares the timer.
		return true
	default:
	}
	for since := time.Now(); ; {
		timer := time.NewTimer(time.Until(since.Add(b.Get() + b.limits.More)))
		select {
		case <-ended:
			timer.Stop()
			return true
		case now := <-timer.C:
			// If the bound has grown since the timer was set, wait for the rest.
			if now.Sub(since) >= b.Get()+b.limits.More {
				return false
			}
		case <-b.limits.Hard:
			timer.Stop()
			return false
		}
	}
}

// Longest stands for all longer timeouts, such as math.MaxInt64 for "never". Sums of a few timeouts then
// cannot overflow.
const Longest = 10 * 365 * 24 * time.Hour

// Clamp returns d, but at least zero and at most [Longest].
func Clamp(d time.Duration) time.Duration { return min(max(d, 0), Longest) }

// Raise makes needs at least d, up to [Longest], and reports whether it was less.
func Raise(needs *atomic.Int64, d time.Duration) bool {
	d = Clamp(d)
	for {
		old := needs.Load()
		if int64(d) <= old {
			return false
		}
		if needs.CompareAndSwap(old, int64(d)) {
			return true
		}
	}
}

// WaiterKey is the ctx key for a func(time.Duration). Code that runs in the ctx calls it with the time that its
// shutdown may take, which raises the bound of the nursery or endpoint that waits for it.
type WaiterKey struct{}

// WithWaiter returns a ctx through which nested work raises b, so that b covers waiting for that work.
func WithWaiter(ctx context.Context, b *Bound) context.Context { return &waiterCtx{ctx, b} }

// A waiterCtx takes a third of the memory of [context.WithValue] with a function.
type waiterCtx struct {
	context.Context
	bound *Bound
}

// Value implements [context.Context].
func (c *waiterCtx) Value(key any) any {
	if key == (WaiterKey{}) {
		return c.bound.Hold
	}
	return c.Context.Value(key)
}

// Waiter returns the function under WaiterKey: that of the innermost nursery, or of the endpoint.
// Outside of both it is nil.
func Waiter(ctx context.Context) func(time.Duration) {
	tell, _ := ctx.Value(WaiterKey{}).(func(time.Duration))
	return tell
}
