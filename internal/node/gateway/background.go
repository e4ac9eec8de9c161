package gateway

import (
	"context"
	"sync"
)

// A background runs what a request leaves to do after its answer.
type background struct {
	closing context.Context //nolint:containedctx // Done when the gateway closes.
	stop    context.CancelFunc
	slots   chan struct{} // Holds an element for each function that runs.

	mu sync.Mutex // Keeps Go from adding to wg during close.
	wg sync.WaitGroup
}

// init lets up to limit functions run at once.
func (b *background) init(limit int) {
	b.closing, b.stop = context.WithCancel(context.Background())
	b.slots = make(chan struct{}, limit)
}

// Go runs f with the values of ctx, until f returns or the gateway closes. It reports false if too many run,
// or the gateway has closed.
func (b *background) Go(ctx context.Context, f func(context.Context)) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closing.Err() != nil || len(b.slots) == cap(b.slots) {
		return false
	}
	b.slots <- struct{}{}
	b.wg.Go(func() {
		defer func() { <-b.slots }()
		ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
		defer stop()
		defer context.AfterFunc(b.closing, stop)()
		f(ctx)
	})
	return true
}

// close ends all functions, and waits for them.
func (b *background) close() {
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.wg.Wait()
}
