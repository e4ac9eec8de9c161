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
// A node receives each [Class] of frames on a subject of its own (subject.go), so a cancel
// overtakes any amount of data. There is no order between the two classes. Small frames that wait
// at the same time share one message, a batch (port_batch.go has the format).
//
// The sender numbers its batches within an epoch and keeps them until the peer has acknowledged
// them. Acknowledgments travel with batches of the other direction when there are any. Batches are
// resent after a gap, a timeout or a reconnect. The receiver drops duplicates.
//
// A link ends when one side gives up on the other: it calls [Port.Forget], or the peer acknowledges
// nothing for [PortConfig.Grace]. The next epoch is then marked dirty, and the peer's
// [Receiver.Lost] is called before it receives anything of that epoch. Frames that the peer sent
// before it learned of the loss are lost as well. So a caller may get an error for work that was
// done, but never waits for an answer that cannot come.
//
// # Direct connections
//
// Two nodes that talk regularly open a TCP connection that bypasses the broker ([Port.OpenDirect]). So do two
// that exchange heartbeats, because the connection tells each of the other's death.
//
// The connection carries the same batches as the bus, so a link can switch between the two at any time. The node with
// the lower uuid sends a proposal over the bus, with its address and a secret ticket. If the other node cannot connect,
// it makes a proposal in return. Both then prove that they have the ticket and, if the cluster uses keys,
// their own key and the cluster's. The connection uses TLS, except on loopback in a cluster without keys.
// A machine that reaches a server only at the port of its API connects to that server's node through a tunnel.
//
// The bus takes over when the connection breaks, or when the peer acknowledges nothing for
// [DirectConfig.Patience]. The link survives, unless the peer also refuses connections and has left the bus.
//
// # Failover
//
// A silent broker is noticed after 4 to 6 seconds, and a broken route between two brokers is not noticed
// at all. But a silent peer counts as lost after 3 seconds. So when a peer acknowledges nothing for 750 ms,
// the port opens a backup connection to every broker, listens for the peer there, and sends it probes. The
// first connection that receives a message from the peer carries the link, until the bus works for it again.
// The bus keeps its connection meanwhile, so a false alarm loses nothing. port_failover.go has the rules.
//
// The buses of a node also leave a broker whose registrar cannot serve, once they have found one that can (nats_move.go).
//
// # Slow links
//
// No transfer puts much data ahead of other messages. A lane has a window (port_pace.go), and the large requests and
// answers of the cluster travel in pieces (nats_pieces.go), as do all that exceed the broker's limit
// (nats_oversize.go). Data that is only late is not sent again. While data moves
// slowly, the timeouts of a link (port_slack.go) and of a connection to a broker (nats_watch.go) are longer.
// [PortConfig.Grace] stays the same, so it bounds how long a silent peer goes unnoticed.
//
// Data beyond the window waits at its sender. In a broker, it would hold up heartbeats and cancels.
//
// # Goroutines
//
// A port has one writer, which publishes what senders do not publish themselves, resends batches and sends
// acknowledgments. A direct connection has a reader and a writer. A backup connection has a goroutine that opens and
// closes it. Close ends these goroutines and waits for them. A [NATS] bus has a goroutine that pings its broker.
//
// # When a peer is lost
//
// The times below are defaults. LinkTimeout, Heartbeat and ResumeGrace are fields of cluster.Config.
//
//	event                           how it is noticed                       after
//	a directly connected peer dies  closed TCP port and no subscription     milliseconds
//	any other peer dies             its subject has no subscriber           LinkTimeout/8 + Heartbeat, < 1 s
//	a peer behind a proxy dies      its subject has no subscriber           ResumeGrace, 10 s
//	the peer hangs or is cut off    it does not answer heartbeats           LinkTimeout, 3 s
//	this node has no broker         the bus stays down; all links are lost  ResumeGrace, 10 s
//	the peer acknowledges nothing   the oldest batch times out              PortConfig.Grace, 10 s
//
// The port detects only the first and the last case. Package cluster decides the others, by the rules in
// context/link.go. It reports each lost peer to the registrars.
//
// A proxy that restarts ends subscriptions, too. So a bus finds out whether something stands between it and its broker
// (nats_proxy.go), and its port tells each peer (port_reconnect.go). A bus says the same before it moves to another broker.
// The first row still holds for such a node, unless its TCP port is forwarded as well.
//
// # Connections to the broker
//
// A node has two connections to its broker: one for its links, and one for the registry, so that
// heartbeats and probes never wait behind data. The second is named "tandem:" and the node's uuid.
// When it ends, the broker reports that to registrars ([NATS.Disconnects]), which then probe the node.
// Registrars can also ask brokers whether a node still has a subscription ([NATS.Holds]). An external
// NATS server may be configured to allow neither.
//
// A registrar has one connection for the registry, with a queue so that publishing never waits, and one
// for requests from outside. If a broker denies a permission that a process needs, the process is not
// ready ([NATS.Denied]).
//
// # Where to look
//
// To follow a frame, start at port.go, then read port_send.go, port_writer.go and port_receive.go.
//
//	bus*.go              the Bus interface, and what its implementations share
//	memory*.go           the bus in memory, and its faults
//	nats_dial.go         connecting to a NATS server; nats.go is the bus over that connection
//	nats_brokers.go      which brokers to try; nats_renew.go replaces a connection that was closed for good
//	nats_advisory.go     what brokers report about other clients; nats_survey.go asks them
//	port.go              a node's end of its links; subject.go has the subjects of a node
//	port_table.go        the state of all links, without I/O
//	port_lane.go         the send queue and sliding window for one peer and class, called a lane
//	port_incoming.go     ordering and acknowledging received batches
//	port_recovery.go     timeouts, resending and giving up
//	port_failover.go     which connection carries a link; port_backup.go opens the backup connections
//	direct*.go           direct connections; direct_table.go decides when to use one, without I/O
//
// Frames are opaque to this package. To add a kind of message between nodes, start at context/message.go.
package transport
