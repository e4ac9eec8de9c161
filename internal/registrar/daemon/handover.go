package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/internal/base/statedir"
	"github.com/tandem-actors/tandem/internal/registrar/handover"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/serve/web"
	"github.com/tandem-actors/tandem/internal/trust/keys"
)

// sendTimeout is how long a registrar tries to hand over a history without runs. The cluster has no registrar
// meanwhile.
const sendTimeout = time.Second

// ServeHandover runs a handover server in place of a registrar. Such a server holds the history of a lone registrar
// while that is replaced. It listens on cfg.HTTP, and keeps the files in cfg.StateDir.
func ServeHandover(ctx context.Context, cfg Config) error {
	s := &handover.Server{Dir: cfg.StateDir, Logger: cfg.Logger}
	// By looking up its own service, the server notices when that is gone, so that no successor can come.
	if cfg.Handover != "" {
		s.Servers = cfg.handoverServers
	}
	// With keys, only registrars may use the server.
	if cfg.Keys != "" {
		ring, err := keys.OpenKeyring(cfg.Keys, keys.Registrar)
		if err != nil {
			return err
		}
		s.Keys = ring
	}
	// Fail now if the directory is unusable, and not at the first upload.
	if _, err := statedir.Open(cfg.StateDir); err != nil {
		return &StateError{err}
	}
	l, err := web.Listen(cfg.HTTP)
	if err != nil {
		return &ListenError{PortHTTP, cfg.HTTP, err}
	}
	return s.Serve(ctx, l, cfg.Abort)
}

func (c Config) handoverServers(ctx context.Context) ([]string, error) {
	return handover.Lookup(ctx, c.Handover)
}

// registrarKeys returns the keys that only registrars have. It returns nil if c is nil, as in a cluster without keys.
func (c *credentials) registrarKeys() *keys.Keyring {
	if c == nil {
		return nil
	}
	return c.rings[keys.Registrar]
}

// takeOver fetches the history that the previous registrar left at a handover server, and then gets that copy deleted,
// so that the queue cannot run twice. It applies only to a history in a state directory. If no server answers, as in a
// first install, the registrar starts empty.
func (r *registrar) takeOver(ctx context.Context) error {
	if r.cfg.Handover == "" || r.cfg.StateDir == "" || r.cfg.Database != nil {
		return nil
	}
	c := &handover.Client{
		Servers: r.cfg.handoverServers, Logger: r.cfg.Logger,
		Keys: r.keys.registrarKeys(), Dir: r.cfg.StateDir, Files: []string{store.FileName}, Timeout: handover.DNSTimeout,
	}
	switch err := c.Fetch(ctx); {
	case errors.Is(err, handover.ErrNoAnswer) && ctx.Err() == nil:
		// Log: The registrar starts with an empty history and queue. Unless this is a first install, check the chart's
		// handover pod.
		r.cfg.Logger.Warn("history not taken over", slog.Any("error", err))
	case err != nil:
		return fmt.Errorf("take over the history: %w", err)
	}
	// If no server confirms the deletion, the callback keeps the waiting runs from starting until an operator releases
	// them.
	if err := c.Discard(ctx, func(why error) error { return r.holdQueue(ctx, why) }); err != nil {
		return fmt.Errorf("take over the history: %w", err)
	}
	// The same client uploads the history when this registrar stops.
	r.handover = c
	return nil
}

// holdQueue keeps the waiting runs from starting until an operator releases them. The server that kept the history
// while the registrar was replaced may still have a copy of them, from which a later registrar would run them again.
// why says why that copy was not deleted. holdQueue finishes even if ctx is canceled.
func (r *registrar) holdQueue(ctx context.Context, why error) error {
	// Log: The handover pod may still have a copy of the queue, so waiting runs are put on hold. Delete that pod, and
	// [release them](history.md#runs-on-hold) when it is gone.
	r.cfg.Logger.Error("copy of the history not discarded; waiting runs are put on hold", slog.Any("error", why))
	return store.HoldDir(context.WithoutCancel(ctx), r.cfg.StateDir)
}

// handOver uploads the history of a stopped registrar to a handover server, where its successor finds it. A file that
// is still open may change, and is not sent. The cluster has no registrar meanwhile, so only a history with runs gets
// the long timeout. handOver gives up when Config.Abort is closed, and only logs a failure.
func (r *registrar) handOver(ctx context.Context) {
	// No handover is configured, or the start failed before it had fetched the previous registrar's history.
	if r.handover == nil {
		return
	}
	// Wait for the background task that withdraws old uploads, so that it cannot withdraw the new one.
	r.retiringArchives.Wait()
	// Other registrars are alive and go on with the queue, so a copy would be outdated.
	if r.leavesOthers {
		return
	}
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
	// r.history is nil if the start failed before the file was opened.
	if r.history == nil || r.isHistoryClosed.Load() {
		r.handover.Timeout = sendTimeout
		if store.DirHasRuns(r.cfg.StateDir) {
			// This is long enough for a lagging DNS cache to learn the server's address.
			r.handover.Timeout = handover.DNSTimeout
		}
		err = r.handover.Send(ctx)
	}
	if err != nil {
		// Log: If the pod of the only registrar is replaced now, the history and the queue are lost. Check the chart's
		// handover pod, unless this is `helm uninstall`.
		r.cfg.Logger.Warn("history not handed over", slog.Any("error", err))
	}
}
