package remote

import (
	"context"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/gateway/client"
)

const (
	// holdPause is how long a group waits before it holds another context, after a gateway has ended one.
	holdPause = time.Second
	// holdTimeout is how long the first job of a group waits for the context that the group holds.
	holdTimeout = 3 * time.Second
)

// A waveError is the cause with which all jobs of a group are canceled.
type waveError struct {
	error
	wave identity.UUID
}

// Unwrap returns why the group was canceled.
func (e waveError) Unwrap() error { return e.error }

// Group also holds a context at the gateway, so that it ends with a cancel of all work of the owner, and with one of the
// batch, or else of the job of this process.
func (c viaGateway) Group(ctx context.Context, id identity.UUID, isBatch bool) (context.Context, func()) {
	var batch identity.UUID
	if isBatch {
		batch = id
	}
	ctx = client.InSeries(ctx, id)
	group, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	unwatch := context.AfterFunc(ctx, func() { cancel(waveError{context.Cause(ctx), id}) })
	held, release := context.WithCancel(context.WithoutCancel(ctx))
	opening, opened := context.WithTimeout(group, holdTimeout)
	defer opened()
	var wg sync.WaitGroup
	wg.Go(func() {
		// If this fails, the jobs fail in the same way.
		for again := true; again; again = sleep.For(group, holdPause) == nil {
			c.hold(held, batch, opened, func(why error) { cancel(waveError{why, id}) })
		}
	})
	<-opening.Done() // A cancel that finds a job must find the group, too.
	return group, func() {
		unwatch()
		cancel(nil)
		release()
		wg.Wait()
	}
}

// hold holds a context at the gateway until it ends, or ctx is done. If somebody cancels the context, hold calls
// canceled and keeps the connection until ctx is done, because the canceller takes a disconnect for the end of all jobs.
// It calls opened when the gateway has answered.
func (c viaGateway) hold(ctx context.Context, batch identity.UUID, opened func(), canceled func(why error)) {
	s, err := c.gw.Hold(ctx, batch)
	opened()
	if err != nil {
		return
	}
	defer s.Close()
	for {
		f, err := s.Next()
		if f.Problem != nil && hasCode(f.Problem, "canceled") {
			canceled(f.Problem)
			<-ctx.Done()
		}
		if err != nil || f.Type == "end" {
			return
		}
	}
}
