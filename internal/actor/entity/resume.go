package entity

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/actor/engine"
	"github.com/tandem-actors/tandem/internal/base/sleep"
)

// Limit (go): Wait of a draining node for the successor of an entity that follows a topic: {}. The node logs a warning.
const resumeTimeout = 3 * time.Second

var errStillHeld = errors.New("its name is not free yet")

// Resume implements [engine.Owner]. It has another node start the entity, because no call may ever do so, and the values
// of its topic would then reach nobody.
func (e *entity) Resume(ctx context.Context) {
	n := e.kind.host.node
	// It may have failed or ended itself during the drain, or have been canceled.
	if e.kind.Allow == nil || !engine.IsOrderly(context.Cause(e.own.Ctx)) {
		return
	}
	if err := e.startElsewhere(ctx); err != nil {
		// Log: The entity `actor` has [followed a topic](actors.md#topics) on a node that drains, and no other node has
		// confirmed its start. Unless that start is only slow, it gets no values until it is called.
		n.Cfg.Logger.Warn("entity not resumed", slog.String("actor", e.actor.ID.Name), slog.String("error", err.Error()))
	}
}

// startElsewhere returns when e runs on another node, or no other node has its kind.
func (e *entity) startElsewhere(ctx context.Context) (obstacle error) {
	n := e.kind.host.node
	s := search{Router: &Router{Host: e.kind.host}, node: n, route: e.route(), inquiry: &inquiry{began: time.Now()}}
	if s.route.Owner != "" {
		ctx = n.As(ctx, s.route.Owner, identity.New())
	}
	ctx, stop := context.WithTimeout(ctx, resumeTimeout)
	defer stop()
	for pause := firstPause; ; pause = min(2*pause, maxPause) {
		err := s.askOthers(ctx)
		if _, isFinal := err.(finalError); isFinal || err == nil { //nolint:errorlint // It is never wrapped.
			return err
		}
		if ctx.Err() == nil {
			obstacle = err
		}
		if sleep.For(ctx, pause) != nil {
			return cmp.Or(obstacle, err)
		}
	}
}

// askOthers has one of the hosts on other nodes start the entity, if there are any.
func (s *search) askOthers(ctx context.Context) error {
	hosts, err := s.hostsOf(ctx, s.route.Kind)
	hosts = slices.DeleteFunc(hosts, func(h identity.ActorID) bool { return h.Node == s.node.ID.Node })
	if len(hosts) == 0 {
		return err
	}
	id, err := s.askFitHosts(ctx, hosts)
	if err == nil && id.Node == s.node.ID.Node {
		return errStillHeld
	}
	return err
}
