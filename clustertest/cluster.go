package clustertest

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/tandem-actors/tandem/cluster"
	"github.com/tandem-actors/tandem/internal/simcluster"
)

// Options configure a test cluster. The zero value is ready to use.
type Options struct {
	// Seed decides which messages random faults hit. If zero, it is 1.
	Seed uint64

	// Config is the configuration of the nodes that [Cluster.Node] starts.
	Config cluster.Config

	// Logger is the logger of the registrar. If nil, the registrar does not log.
	Logger *slog.Logger

	// Queue gives the cluster the queue, the history and the schedules of a server, and lets each node take runs.
	// Without it, [cluster.Func.Queue] fails.
	Queue bool
}

// A Cluster is a registrar and nodes on a simulated network. It ends with its test.
// Its methods may be called by several goroutines at once. Only the goroutine of the
// test may call [Cluster.Node] and [Cluster.Start], as they can end the test.
//
// A nil node stands for the registrar. Methods that get a node of another cluster fail
// the test and do nothing else.
type Cluster struct {
	t   testing.TB
	sim *simcluster.Cluster
}

// Test runs f in virtual time with a new cluster. See [New] for how the cluster ends.
func Test(t *testing.T, o Options, f func(t *testing.T, c *Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { f(t, New(t, o)) })
}

// New returns a cluster without nodes. When the test ends, the cluster does this:
//
//   - It ends all faults, and cancels the runs that are working. Those in the queue never begin.
//   - It waits up to 30 seconds until no node has open contexts or tasks. If one still
//     has, the test fails.
//   - It closes the nodes, the last one first, and then the registrar. If the Close of
//     a node returns an error, the test fails. A [*cluster.EndError] is only logged, because
//     the test may have closed what its actors save to. So are the runs that the close has ended.
//
// Killed nodes cannot fail the test. A failed test logs its seed and how many messages
// faults have hit.
//
// In a synctest bubble, the cluster uses the time of the bubble.
func New(t testing.TB, o Options) *Cluster {
	t.Helper()
	options := simcluster.Options{Seed: o.Seed, Config: o.Config, Logger: o.Logger}
	if o.Queue {
		options.StartHistory = o.startHistory
		options.StartManager = startManager
	}
	return &Cluster{t: t, sim: simcluster.New(t, options)}
}

// Node starts a node with that name. If this fails, it ends the test.
func (c *Cluster) Node(name string) *cluster.Node {
	c.t.Helper()
	return c.sim.Node(name)
}

// Start starts a node with that configuration. If this fails, it ends the test. Start
// replaces Join, Peer, Bus and Realm by those of this cluster. The test may close the
// node itself.
func (c *Cluster) Start(cfg cluster.Config) *cluster.Node {
	c.t.Helper()
	return c.sim.Start(cfg)
}
