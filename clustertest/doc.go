// Package clustertest runs a simulated cluster for tests. Use it to test how your actors behave when things fail: it
// can lose, delay and cut messages, stall, kill and disconnect nodes, and stop the broker.
//
//	func TestOrders_survivePartition(t *testing.T) {
//		clustertest.Test(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
//			shop, stock := c.Node("shop"), c.Node("stock")
//			// Spawn, find and call actors as in any cluster.
//			c.Partition(stock)
//			time.Sleep(10 * time.Second) // Takes no time.
//			c.Heal()
//		})
//	}
//
// # Virtual time
//
// [Test] runs the test in a bubble of [testing/synctest]. When all goroutines wait,
// time jumps to the next timer, so timeouts, heartbeats and sleeps take no real time.
// The rules of synctest apply: the test does no real I/O, does not call t.Run or
// t.Parallel, and fails if one of its goroutines outlives it. Use [New] for a cluster
// in real time.
//
// # What is simulated
//
// The nodes and the registrar are the real ones, of packages cluster and discovery.
// Only the network is simulated: [transport.Memory] takes the place of NATS. To other
// nodes, its faults look like those of a real network, broker or process.
//
// Processes and hosts are not simulated. All nodes share one Go runtime, its memory
// and its clock. So no node is slower than others, and no clock is wrong. The tasks of
// a killed node are only canceled: they run until they return.
//
// Of the limits of NATS, only two are simulated: the size of a message, and how many
// messages may wait at a subscription. A write never blocks. There is one registrar,
// so there is no gossip between registrars.
//
// # Runs and schedules
//
// With [Options].Queue, the registrar has the real queue, history and schedules, and each node takes runs. Delays,
// retries and ticks use virtual time, and all faults apply. A node that closes reports the ends of its runs, and a killed
// one does not. The history is a temporary file.
//
// Heartbeats go on while a test waits, so a virtual hour takes about a second. To reach a nightly tick in milliseconds,
// sleep before you call [New], as the example Queue does, or fire the tick with [cluster.Func.RunSchedule].
//
// # Unit tests
//
// [WithJob] lets a test call a handler without any cluster, and a [Recorder] shows what it would have queued.
//
// # Replay
//
// [Options].Seed decides which messages a random fault hits: say, the third and the
// tenth from one node to another. It does not decide what these messages are, because
// the Go scheduler still orders goroutines that run at the same virtual time. So a
// failure may need several runs with its seed to come back. A failed test logs its
// seed. To search for failures, loop over seeds:
//
//	for seed := range uint64(100) {
//		t.Run(fmt.Sprint(seed), func(t *testing.T) {
//			clustertest.Test(t, clustertest.Options{Seed: 1 + seed}, testOrders)
//		})
//	}
//
// # Cost
//
// A node starts in less than a millisecond, and sends about ten heartbeats per virtual
// second. Without faults, messages are as fast as in any cluster in memory.
package clustertest
