package clustertest

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/discovery"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/simcluster"
	"github.com/tandem-actors/tandem/transport"
)

type absentManager struct{}

func (absentManager) Stop(error) {}
func (absentManager) Wait()      {}

// WithBareNodes is [Test] with a queue. A node whose name begins with "bare" has no manager, like that of a program
// which imports only package cluster.
func WithBareNodes(t *testing.T, f func(*testing.T, *Cluster)) {
	start := func(n *cluster.Node, log *slog.Logger) (simcluster.Manager, error) {
		if strings.HasPrefix(n.ID().Name, "bare") {
			return absentManager{}, nil
		}
		return startManager(n, log)
	}
	simcluster.Test(t, simcluster.Options{StartHistory: Options{}.startHistory, StartManager: start}, func(t *testing.T, sim *simcluster.Cluster) {
		f(t, &Cluster{t: t, sim: sim})
	})
}

// WithCollector is [Test] with a history, and with nodes that have no manager. f also gets a collector that can ask them.
func WithCollector(t *testing.T, f func(*testing.T, *Cluster, *journal.Collector)) {
	var registrarBus transport.Bus
	start := func(r *discovery.Registrar, bus transport.Bus, log *slog.Logger) (func() error, error) {
		registrarBus = bus
		return Options{}.startHistory(r, bus, log)
	}
	none := func(*cluster.Node, *slog.Logger) (simcluster.Manager, error) { return absentManager{}, nil }
	simcluster.Test(t, simcluster.Options{StartHistory: start, StartManager: none}, func(t *testing.T, sim *simcluster.Cluster) {
		collector, err := journal.Collect(journal.CollectorConfig{Bus: registrarBus, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		defer collector.Close()
		f(t, &Cluster{t: t, sim: sim}, collector)
	})
}
