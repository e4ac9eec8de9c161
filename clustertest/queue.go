package clustertest

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/gateway/nodebackend"
	"github.com/tandem-actors/tandem/internal/job/batches"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/job/runs/manager"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/transport"
)

// startHistory gives the registrar r a history and a dispatcher, and the services by which nodes find runs.
func (o Options) startHistory(r *discovery.Registrar, bus transport.Bus, log *slog.Logger) (stop func() error, err error) {
	cfg := historyConfig(r, bus, log)
	cfg.Traces = o.Config.TracerProvider
	return serveHistory(history.Open(cfg), r, bus, log)
}

// serveHistory starts the services of h. stop also closes h, as a failure does.
func serveHistory(h *history.History, r *discovery.Registrar, bus transport.Bus, log *slog.Logger) (stop func() error, err error) {
	collector, err := journal.Collect(journal.CollectorConfig{Bus: bus, Logger: log, History: h})
	if err != nil {
		return nil, errors.Join(err, h.Close())
	}
	stops := []func(){collector.Close}
	stop = func() error {
		for _, stopService := range slices.Backward(stops) {
			stopService()
		}
		return h.Close()
	}
	keep := func(stopService func(), err error) error {
		if err == nil {
			stops = append(stops, stopService)
		}
		return err
	}
	list := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return h.Page(q), nil }
	quick := func(_ context.Context, q journal.RunQuery) (journal.RunList, error) { return h.QuickPage(q), nil }
	locator := &journal.Locator{Bus: bus, Match: r.Match, Collector: collector}
	err = errors.Join(
		h.Serve(collector),
		keep(locator.Serve()),
		keep(batches.Serve(bus, identity.DefaultRealm, batches.Source{List: list, Store: h})),
		keep(runs.ServeIDs(bus, identity.DefaultRealm, quick, h.Batches, batches.IDs{History: h}.Owns)),
	)
	if err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, nil
}

// historyConfig describes the history of the only registrar. Its file is temporary, so no write waits for the disk. No fault
// changes its group, so it rarely polls that, which makes idle time cheaper.
func historyConfig(r *discovery.Registrar, bus transport.Bus, log *slog.Logger) history.Config {
	return history.Config{
		Store: store.Config{Logger: log},
		Bus:   bus,
		Self:  history.Registrar{Name: "registrar", ID: r.Status().ID},
		Group: func() history.Group { return history.Group{Size: 1, IsReady: true, PollEvery: time.Minute} },
		Actors: func(is func(identity.ActorID) bool) []identity.ActorID {
			_, actors := r.Match(is)
			return actors
		},
		Nodes: func() (map[identity.NodeID]bool, error) {
			isAlive := make(map[identity.NodeID]bool)
			for _, n := range r.Nodes() {
				isAlive[n.Node] = n.State != discovery.StateEvicted
			}
			return isAlive, nil
		},
	}
}

// startManager lets n queue runs and take them.
func startManager(n *cluster.Node, log *slog.Logger) (simcluster.Manager, error) {
	if err := nodebackend.Attach(n); err != nil {
		return nil, err
	}
	return manager.New(n, manager.Limits{}, cmp.Or(log, slog.New(slog.DiscardHandler)), manager.WithVirtualTime())
}
