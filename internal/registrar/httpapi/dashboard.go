package httpapi

import "github.com/tandem-actors/tandem/internal/registrar/dashboard"

// dashboard returns the web UI. It shares the API's snapshots of the registry, and its limit on open streams.
func (s *Server) dashboard() *dashboard.Dashboard {
	cancel := s.cfg.Cancel
	// Without a cancel function, users of the dashboard cannot cancel anything.
	if s.cfg.ReadOnly {
		cancel = nil
	}
	return dashboard.New(dashboard.Config{
		Look: func() dashboard.View {
			v := s.currentView()
			// The snapshot lists nodes and actors. cfg.Ring lists the cluster's members, which tells nodes from
			// clients.
			shot := s.snapshots.get(v.Events)
			return dashboard.View{Registrar: v.Name, Degraded: v.degraded, Taken: shot.at, Nodes: shot.nodes, Actors: shot.actors, Ring: s.cfg.Ring}
		},
		Warnings: func() []string { return warningsOf(s.gradedChecks(new(Status))) },
		// These two rings are buffers of the latest events of nodes, and of the latest changes to the registry.
		Journal: s.cfg.Journal.Ring(), Registry: s.feed.Ring,
		Admit: s.admit, Stop: s.stopping, Cancel: cancel,
		Explainer: s.explainer,
		Logger:    s.cfg.Logger, Work: s.cfg.Work, HasMachines: s.cfg.Machines != nil,
	})
}
