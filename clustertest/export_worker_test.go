package clustertest

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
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
	simcluster.Test(t, simcluster.Options{StartHistory: startHistory, StartManager: start}, func(t *testing.T, sim *simcluster.Cluster) {
		f(t, &Cluster{t: t, sim: sim})
	})
}
