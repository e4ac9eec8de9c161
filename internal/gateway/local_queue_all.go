package gateway

import (
	"context"
	"slices"

	"github.com/tandem-actors/tandem/internal/gateway/api"
	"github.com/tandem-actors/tandem/internal/job"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
)

// QueueAll queues the first of all as [runs.Starter.QueueInOrder] does. The caller passes the next one to [Local.Queue]. all is
// not empty, and has one sender and one endpoint. QueueAll keeps it. The error is the cause of ctx, and then any run may exist.
func (l *Local) QueueAll(ctx context.Context, all []api.NewRun) (runs.Queued, error) {
	request, refused := l.admit(ctx, all[0].Sender)
	if refused != nil {
		return runs.Queued{}, nil //nolint:nilerr // Queue reports it.
	}
	for i := range all {
		all[i].Body = slices.Clone(all[i].Body) // The start may outlast its caller.
	}
	done := make(chan runs.Queued, 1)
	l.begin(func() { done <- l.gateway().queueAllFor(request, all) })
	select {
	case queued := <-done:
		return queued, nil
	case <-ctx.Done():
		return runs.Queued{}, context.Cause(ctx)
	}
}

// queueAllFor is to all what queueFor is to one run. They share one job, by which the cancel of their owner finds them.
func (g *Gateway) queueAllFor(ctx context.Context, all []api.NewRun) (queued runs.Queued) {
	in := new(runInput)
	if in.setTo(&all[0]) != nil {
		return queued
	}
	s, err := g.beginStart(ctx, in, "")
	if err != nil {
		return queued
	}
	defer s.j.Close()
	additions := make([]runs.Addition, 0, len(all))
	for i := range all {
		spec, ok := s.specOf(ctx, &all[i])
		if !ok {
			break
		}
		additions = append(additions, runs.Addition{ID: all[i].ID, By: s.j.By, Actor: all[i].Actor, Spec: spec})
	}
	queuing, stop := s.outlastClient(all[0].ID)
	defer stop()
	queued = s.starter().QueueInOrder(queuing, additions)
	s.j.Close()
	own := make([]*journal.Run, 0, len(queued.Runs))
	for i, run := range queued.Runs {
		if run.ID == all[i].ID || all[i].Spec.Unique == "" {
			own = append(own, run)
		}
	}
	api.CancelAllStarted(s.j.Context(), s.node, own, context.Cause(s.j.Context()), s.g.cfg.Logger) // A cancel may have crossed the start.
	return queued
}

// specOf returns what the queue gets for r. It returns false if r is wrong, or must go alone.
func (s *start) specOf(ctx context.Context, r *api.NewRun) (spec job.Spec, ok bool) {
	b := s.g.newBody(ctx)
	defer b.Free()
	if s.in.setTo(r) != nil {
		return spec, false
	}
	request, err := s.read(ctx, r, b)
	if err != nil {
		return spec, false
	}
	s.identify(request)
	// Only this gateway keeps the key of a start that has got another run by its unique text.
	needsKeyTable := r.Key != "" && (r.Spec.Unique != "" || s.g.keys.Has(s.ownedKey()))
	if needsKeyTable || s.isIDOfOther(ctx) {
		return spec, false
	}
	err = s.work.Try(ctx, func(first job.Spec) error {
		spec = first
		return nil
	}, func(error) bool { return false })
	return spec, err == nil
}
