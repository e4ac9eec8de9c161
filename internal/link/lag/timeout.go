package lag

import (
	"context"
	"sync"
	"time"
)

// A watcher is told about the transfers under a context, and passes that on to those of the parent.
type watcher struct {
	parent *watcher // It may be nil.
	moved  func(took time.Duration)

	mu    sync.Mutex           // Guards slack.
	slack func() time.Duration // It may be nil.
}

type watcherKey struct{}

func watcherOf(ctx context.Context) *watcher {
	w, _ := ctx.Value(watcherKey{}).(*watcher)
	return w
}

// Watch returns a context for which each [Moved] calls moved. The transfer waits for that call.
func Watch(ctx context.Context, moved func(took time.Duration)) context.Context {
	return context.WithValue(ctx, watcherKey{}, &watcher{parent: watcherOf(ctx), moved: moved})
}

// IsWatched reports whether ctx derives from [Watch] or [WithTimeout].
func IsWatched(ctx context.Context) bool { return watcherOf(ctx) != nil }

// Moved says that a piece of a transfer has arrived. The time that it took does not count for the timeouts of
// [WithTimeout] in ctx, unless they have passed.
func Moved(ctx context.Context, took time.Duration) {
	for w := watcherOf(ctx); w != nil; w = w.parent {
		w.moved(took)
	}
}

// Allow prolongs all timeouts of [WithTimeout] in ctx by what slack returns when they are due. It replaces an earlier
// slack. slack must not block, and its results must have a bound.
func Allow(ctx context.Context, slack func() time.Duration) {
	for w := watcherOf(ctx); w != nil; w = w.parent {
		w.mu.Lock()
		w.slack = slack
		w.mu.Unlock()
	}
}

// Slack returns what [Allow] adds to the innermost timeout of ctx now.
func Slack(ctx context.Context) time.Duration {
	w := watcherOf(ctx)
	if w == nil {
		return 0
	}
	w.mu.Lock()
	slack := w.slack
	w.mu.Unlock()
	if slack == nil {
		return 0
	}
	return slack()
}

// WithTimeout returns a context for requests on a bus that times out after d. The timeout stands still while a large
// request or answer makes progress, and is longer while the connection lags. So the context has no deadline of its own.
func WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return WithTimeoutCause(ctx, d, context.DeadlineExceeded)
}

// WithTimeoutCause returns a context that times out with cause after d, counted as by [WithTimeout].
func WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	return start(ctx, &timeout{length: d, cause: cause})
}

// WithSlack returns a context that times out after d (see [WithTimeout]), for a caller with its own signs of a slow
// link. The longer of slack and that of [Allow] applies.
func WithSlack(ctx context.Context, d time.Duration, slack func() time.Duration) (context.Context, context.CancelFunc) {
	return start(ctx, &timeout{length: d, cause: context.DeadlineExceeded, slack: slack})
}

func start(ctx context.Context, t *timeout) (context.Context, context.CancelFunc) {
	t.since = time.Now()
	t.Context, t.cancel = context.WithCancelCause(Watch(ctx, t.credit))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.length, t.check)
	return t, t.stop
}

// A timeout is the context of [WithTimeout].
type timeout struct {
	context.Context
	cancel context.CancelCauseFunc
	length time.Duration
	cause  error
	slack  func() time.Duration // It may be nil.

	mu        sync.Mutex // Guards what follows.
	timer     *time.Timer
	since     time.Time
	hasPassed bool
}

// Err reads the clock, so a process that was frozen sees the timeout before its timer has fired.
func (t *timeout) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire()
	if t.hasPassed {
		return context.DeadlineExceeded
	}
	return t.Context.Err()
}

// expire ends t if its time is up. Otherwise it returns how long t lasts at least. t.mu is held.
func (t *timeout) expire() (left time.Duration) {
	if t.Context.Err() != nil {
		return 0
	}
	left = t.length - time.Since(t.since)
	if left <= 0 {
		slack := Slack(t.Context)
		if t.slack != nil {
			slack = max(slack, t.slack())
		}
		left += slack
	}
	if left <= 0 {
		t.hasPassed = true
		t.cancel(t.cause)
	}
	return left
}

// check runs when the timer fires. It ends t, or sets the timer for the time that t has gained.
func (t *timeout) check() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if left := t.expire(); left > 0 {
		t.timer.Reset(left)
	}
}

// credit prolongs t by the time that a piece has taken, unless t has passed.
func (t *timeout) credit(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire()
	t.since = t.since.Add(min(took, time.Since(t.since))) // Pieces may have overlapped.
}

func (t *timeout) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer.Stop()
	t.cancel(nil)
}
