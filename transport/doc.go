// Package transport carries frames between the nodes of a cluster. Most programs need only package
// cluster, which uses this package itself. Import transport to run several nodes in one process on a
// [Memory] bus, to inject network faults in tests, or to supply a [Bus] of your own.
//
// The package has two layers. A [Bus] delivers messages on subjects, at most once. It has two
// implementations: [NATS] is one connection to a broker, and [Memory] connects buses within one process.
// A [Port] is one node's end of its links with all other nodes. Between two ports, frames arrive once
// and in order, even if the broker restarts, a connection is reset or a message is lost.
//
// A bus runs the handlers of each subscription on one goroutine. They must not block, because all later messages
// would wait too.
//
// # Links
//
// A port keeps each frame until the peer has acknowledged it, and resends it if necessary. Frames of the class
// [Control] overtake those of the class [Data], so a cancel never waits behind data. Two nodes that talk regularly
// can open a TCP connection that bypasses the broker (see [DirectConfig]). If a peer stops answering, the port
// looks for it at the other brokers. A link survives each such change of its connection.
//
// A link ends when one side gives up on the other: it calls [link.Port.Forget], or the peer acknowledges nothing for
// the Grace of its [PortConfig]. The peer's [Receiver] learns of the loss before it receives any later frame. So a
// caller may get an error for work that was done, but never waits for an answer that cannot come.
//
// # When a peer is lost
//
// The times below are defaults. LinkTimeout, Heartbeat and ResumeGrace are fields of cluster.Config.
//
//	event                           how it is noticed                       after
//	a directly connected peer dies  closed TCP port and no subscription     milliseconds
//	any other peer dies             its subject has no subscriber           LinkTimeout/8 + Heartbeat, < 1 s
//	the peer hangs or is cut off    it does not answer heartbeats           LinkTimeout, 3 s
//	this node has no broker         the bus stays down; all links are lost  ResumeGrace, 10 s
//	the peer acknowledges nothing   the oldest batch times out              PortConfig.Grace, 10 s
//
// The port detects only the first and the last case. Package cluster decides the others, by the rules in
// context/link.go.
//
// # Connections to the broker
//
// A node has two connections to its broker: one for its links, and one for the registry, so that
// heartbeats and probes never wait behind data. The second is named "tandem:" and the node's uuid.
// When it ends, the broker reports that to registrars ([natsbus.NATS.Disconnects]), which then probe the node.
// Registrars can also ask brokers whether a node still has a subscription ([natsbus.NATS.Holds]). An external
// NATS server may be configured to allow neither.
//
// A registrar has one connection for the registry, with a queue so that publishing never waits, and one
// for requests from outside. If a broker denies a permission that a process needs, the process is not
// ready ([natsbus.NATS.Denied]).
//
// # Where to look
//
// The types of this package are aliases. Their fields and methods are documented where they are declared:
//
//	internal/pubsub    the Bus interface
//	internal/natsbus   the bus over NATS: dialing, requests, the broker's reports about clients
//	internal/membus    the bus in memory, and its faults
//	internal/link      ports: batches, acknowledgments, direct connections and failover
//
// For example, this command describes Port.Send:
//
//	go doc github.com/tandem-actors/tandem/transport/internal/link Port.Send
//
// Frames are opaque to this package. To add a kind of message between nodes, start at context/message.go.
package transport
