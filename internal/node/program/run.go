package program

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/base/defaultmux"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/node/otelsetup"
	"github.com/tandem-actors/tandem/internal/node/runner"
)

// slowSetup is the time after which a setup that has not returned gets a warning.
const slowSetup = 30 * time.Second

// run runs the node with cfg, and p on it, until ctx is done, an operator drains the node, or a part fails. The probes
// are served at probesAddr, unless that is empty.
func (p Program) run(ctx context.Context, cfg runner.Config, probesAddr string) error {
	health := new(probes)
	closeProbes, err := health.listen(probesAddr, cfg.Metrics, cfg.Logger)
	if err != nil {
		return err
	}
	defer closeProbes()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	s := newSources(cfg.Logger, stop)
	s.registries = p.registries
	defer s.endLife(runner.ErrStopping)

	var node *cluster.Node // It is read only after Reload has returned.
	unwatchAbort := func() {}
	cfg.ShouldDrain = func(context.Context) bool { return true }
	cfg.BeforeDrain = func(ctx context.Context) { s.beforeDrain(ctx, node) }
	cfg.BeforeClose = func() { s.beforeClose(node, cfg.Abort) }
	cfg.AfterClose = func() { // An embedded server may yet stay for long, and the process may be killed meanwhile.
		s.afterClose()
		otelsetup.Flush(cfg.Logger, p.Node.TracerProvider, p.Node.MeterProvider)
	}
	cfg.Reload = func(running context.Context, n runner.ReadyNode) {
		node = n.Cluster()
		unwatchAbort = whenClosed(cfg.Abort, node.Abort)
		health.fail("the setup of the service has not returned")
		if p.setUp(running, s, n) {
			defaultmux.RestoreVars() // The setup may have published the first variable.
			close(s.isSetUp)
			health.follow(n.Health)
			// Log: The setup of a [Go service](go-service.md) has returned.
			s.log.Info("service ready")
			s.watchNode(running, node)
		}
		health.fail("the service is stopping")
	}
	err = p.RunNode(ctx, cfg)
	unwatchAbort()
	select {
	case <-cfg.Abort:
		return errors.Join(errAborted, s.err(), err)
	default:
	}
	if node == nil && ctx.Err() != nil { // A signal has interrupted the start, but entities may have begun.
		if failed, ok := errors.AsType[*cluster.EndError](err); ok {
			return failed
		}
		return nil
	}
	return errors.Join(s.err(), err)
}

// setUp calls the setup of p, and reports whether the service shall run. running is done when the node must stop.
func (p Program) setUp(running context.Context, s *sources, n runner.ReadyNode) bool {
	if p.Setup == nil {
		return true
	}
	defer time.AfterFunc(slowSetup, func() {
		// Log: A Go service is ready only when its setup has returned. Give what blocks to `service.HTTP` or `service.Go`.
		s.log.Warn("setup has not returned", slog.String("reason", "it must not block; see service.HTTP and service.Go"))
	}).Stop()
	returned := make(chan struct{})
	s.start(func(*task) { // As a task, a setup that blocks cannot keep the node from draining.
		defer close(returned)
		if err := p.Setup(s.life, n.Cluster()); isFailure(s.life, err) {
			s.fail(fmt.Errorf("set up the service: %w", err))
		}
	})
	select {
	case <-returned:
	case <-running.Done():
		s.beginStop(n.Cluster(), time.Now()) // First, because actors may end with the ctx of the setup.
		s.endLife(context.Cause(running))
	}
	return running.Err() == nil
}

// watchNode returns when running is done. It stops a service whose node is closed, which would otherwise idle forever.
func (s *sources) watchNode(running context.Context, n *cluster.Node) {
	for sleep.For(running, time.Second) == nil {
		if n.Err() == cluster.ErrClosed { //nolint:errorlint // A node that drains only matches it.
			s.fail(errors.New("the program has closed its node; leave that to Main"))
		}
	}
}

// isFailure reports whether err says more than that ctx is done.
func isFailure(ctx context.Context, err error) bool {
	if err == nil || ctx.Err() == nil {
		return err != nil
	}
	return !errors.Is(err, context.Canceled) && !errors.Is(err, context.Cause(ctx))
}

// whenClosed calls f if c is closed before the call of stop.
func whenClosed(c <-chan struct{}, f func()) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-c:
			f()
		case <-done:
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}
