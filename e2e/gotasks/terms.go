package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/service"
)

const visit = cluster.Func[cluster.None, cluster.None]("visit")

// startTerms competes for a singleton, and calls a few entities. These are often idle, so new terms begin all the time.
func (m *machine) startTerms(ctx context.Context, node *cluster.Node) (err error) {
	if m.terms, err = os.OpenFile(filepath.Join(m.dir, "terms"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600); err != nil {
		return err
	}
	service.Go(ctx, func(ctx context.Context) error {
		return node.Singleton(ctx, "keeper", func(ctx context.Context) error { return m.beat(ctx, "keeper") })
	})
	service.Go(ctx, func(ctx context.Context) error {
		for sleep.For(ctx, time.Second) == nil {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			_, _ = visit.Call(ctx, node.Entity("guest", strconv.Itoa(rand.IntN(3))), cluster.None{}) // A fault may fail it.
			cancel()
		}
		return nil
	})
	return nil
}

func (m *machine) serveGuest(ctx context.Context, own *cluster.Nursery) ([]cluster.Endpoint, error) {
	name := "guest:" + cluster.Key(ctx)
	own.Go(func(ctx context.Context) error { return m.beat(ctx, name) })
	return []cluster.Endpoint{visit.Serve(func(context.Context, cluster.None) (cluster.None, error) { return cluster.None{}, nil })}, nil
}

// beat records that a term lasts, ten times a second. It reads the clock before it looks at ctx, so no record is too late.
func (m *machine) beat(ctx context.Context, name string) error {
	fence, _ := cluster.Fence(ctx)
	term := rand.Uint64()
	for now := time.Now(); ctx.Err() == nil; now = time.Now() {
		if _, err := fmt.Fprintln(m.terms, now.UnixMicro(), name, m.host, term, fence); err != nil {
			return err
		}
		_ = sleep.For(ctx, 100*time.Millisecond) // The loop checks ctx.
	}
	return context.Cause(ctx)
}
