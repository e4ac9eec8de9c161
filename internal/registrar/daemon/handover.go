package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/keys"
	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/registrar/handover"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/serve/web"
)

// How long a registrar tries to reach a handover server. The cluster has no registrar meanwhile.
const (
	fetchTimeout     = 20 * time.Second
	sendTimeout      = time.Second
	sendQueueTimeout = 40 * time.Second // If runs wait. The DNS caches of Kubernetes may lack a server for 30 seconds.
)

// ServeHandover runs a handover server in place of a registrar, as [handover.Serve] does. It listens on cfg.HTTP, and
// keeps the files in cfg.StateDir.
func ServeHandover(ctx context.Context, cfg Config) error {
	c, err := openKeys(cfg.Keys, cfg.Realm)
	if err != nil {
		return err
	}
	if _, err := statedir.Open(cfg.StateDir); err != nil {
		return &StateError{err}
	}
	l, err := web.Listen(cfg.HTTP)
	if err != nil {
		return &ListenError{PortHTTP, cfg.HTTP, err}
	}
	return handover.Serve(ctx, l, cfg.StateDir, c.registrars(), cfg.Abort)
}

// registrars returns the keys that only registrars have.
func (c *credentials) registrars() *keys.Keyring {
	if c == nil {
		return nil
	}
	return c.rings[keys.Registrar]
}

// takeOver fetches the history of the registrar's predecessor.
func (r *registrar) takeOver(ctx context.Context) error {
	if r.cfg.Handover == "" || r.cfg.StateDir == "" || r.cfg.Database != nil {
		return nil
	}
	r.handover = &handover.Client{
		Servers: func(ctx context.Context) ([]string, error) { return handover.Lookup(ctx, r.cfg.Handover) },
		Keys:    r.keys.registrars(), Dir: r.cfg.StateDir, Files: []string{witnessFile, store.FileName}, Timeout: fetchTimeout,
	}
	switch err := r.handover.Fetch(ctx); {
	case errors.Is(err, handover.ErrNoAnswer) && ctx.Err() == nil:
		// Log: The registrar starts with an empty history and queue. Check the chart's handover pod.
		r.cfg.Logger.Warn("history not taken over", slog.Any("error", err))
	case err != nil:
		return fmt.Errorf("take over the history: %w", err)
	}
	return nil
}

// handOver leaves the history of a registrar that has stopped for its successor.
func (r *registrar) handOver(ctx context.Context) {
	if r.handover == nil {
		return
	}
	r.discarding.Wait()
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	watching.Go(func() {
		select {
		case <-r.cfg.Abort:
			stop()
		case <-ctx.Done():
		}
	})
	err := errors.New("the history is still open")
	if r.history == nil || r.isHistoryClosed.Load() {
		r.handover.Timeout = sendTimeout
		if store.DirHasUnbegun(r.cfg.StateDir) {
			r.handover.Timeout = sendQueueTimeout
		}
		err = r.handover.Send(ctx)
	}
	if err != nil {
		// Log: If the pod of the only registrar is replaced now, the history and the queue are lost. Check the chart's
		// handover pod. This is expected in `helm uninstall`, and when you add registrars.
		r.cfg.Logger.Warn("history not handed over", slog.Any("error", err))
	}
}
