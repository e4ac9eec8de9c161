package integration_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/tandem-actors/tandem/internal/registrar/daemon"
)

func TestPage_showsWhoHoldsANameAndWhyTheLastHolderLostIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, daemon.Config{Fresh: true})
	const name = "<b>scheduler"
	_ = w.node("one").Singleton(t.Context(), name, func(context.Context) error { return errors.New("<i>broken") })
	p := open(t, w.HTTPURL+"/nodes")
	defer p.Keep()
	p.Shows("#leases td", "nobody")
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	two := w.node("two")
	wg.Go(func() { _ = two.Singleton(ctx, name, func(ctx context.Context) error { <-ctx.Done(); return nil }) })
	for _, text := range []string{name, "two", "one", "its function has failed: <i>broken"} {
		p.Shows("#leases td", text)
	}
}
