// Package transport carries frames between the nodes of a cluster.
//
// It has two layers. A [Bus] delivers messages on subjects, at most once. There are two: [NATS] is
// one connection to a broker, [Memory] connects buses within one process and can be told to fail. A
// [Port] is one node's end of its links with all other nodes. Between two ports, frames arrive once
// and in order, even if the broker restarts, a connection is reset or a message is lost.
//
// # How a link works
//
// A node receives each [Class] of frames on a subject of its own (subject.go), so a cancel
// overtakes any amount of data. There is no order between the two classes. Small frames that wait
// at the same time share one message, a batch (port_batch.go has the format).
//
// The sender numbers its batches within a session and keeps them until the peer has acknowledged
// them. Acknowledgments travel with batches of the other direction when there are any. After a gap
// or a silence, and whenever the connection comes back, batches are sent again. The receiver drops
// what it has already.
//
// A link ends when one side gives up on the other: it calls [Port.Forget], or the peer acknowledges
// nothing for [PortConfig.Grace]. The next session is then marked dirty, and the peer's
// [Receiver.Lost] is called before it receives anything of that session. Frames that the peer sent
// before it learned of the loss are lost as well. So a caller may get an error for work that was
// done, but never waits for an answer that cannot come.
//
// # Roads
//
// Two nodes that talk build a road, a TCP connection of their own ([Port.OpenDirect]). It carries
// the same batches as the bus, so they may change ways at any time. The node with the lower uuid
// offers its address and a ticket, by the bus. If the other cannot connect, it makes an offer in
// return. Both then prove that they have the ticket and, where there are keys, their own key and the
// cluster's. A road has TLS unless it stays on one host and there are no keys.
//
// The bus takes over when a road breaks, or when the peer acknowledges nothing for
// [DirectConfig.Patience]. The link goes on, unless the peer also refuses connections and has left the bus.
//
// # Failover
//
// A silent broker is noticed after 4 to 6 seconds, and a broken route between two brokers not at all. A
// silent peer is lost after 3. So when a peer acknowledges nothing for 750 ms, the port opens a backup
// connection to every broker, listens for the peer there, and sends it probes. The first connection that
// receives a message of the peer carries the link, until the bus works for it again. The bus keeps its
// connection meanwhile, so a false alarm loses nothing. port_failover.go has the rules.
//
// # When a peer is lost
//
// The limits are fields of cluster.Config, except for the last. These are the defaults:
//
//	it is gone, and there was a road   its port is closed, and the next line  milliseconds
//	the peer's process is gone         nobody subscribes to its subject       LinkTimeout/8 and a Heartbeat, < 1 s
//	the peer hangs or is cut off       it does not answer heartbeats          LinkTimeout, 3 s
//	this node has no broker            all links are lost if it stays away    ResumeGrace, 10 s
//	the peer acknowledges nothing      the oldest batch is too old            PortConfig.Grace, 10 s
//
// The port only judges the first and the last. Package cluster decides the others: context/link.go has the
// rules.
//
// # Connections
//
// A node has two connections to its broker: one for its links, and one for the registry, so that
// heartbeats and probes never wait behind data. The second is named "tandem:" and the node's uuid.
// When it ends, the broker reports that to registrars ([NATS.Disconnects]), which then probe the node.
// They can also ask brokers whether anybody subscribes for a node ([NATS.Holds]). A NATS server that
// is not ours may keep both to itself. A registrar has a connection for the registry, which has a
// queue so that publishing never waits, and one for requests from outside. If a broker denies a
// permission that a process needs, the process is not ready ([NATS.Denied]).
//
// # Who runs what
//
// A bus has one goroutine for each subscription. Handlers run on it and must not wait for anything,
// as everything behind them would wait too. A port has one writer, which publishes what senders do
// not publish themselves, repeats batches and sends acknowledgments. A road has a reader and a
// writer, and a backup connection has a goroutine that opens and closes it. Close ends these goroutines and waits for them.
//
// # Where to look
//
//	bus.go, subject.go   what every bus does; the subjects of a node
//	nats*.go             the connection to a broker: dialing, requests, what the broker tells about others
//	memory*.go           the bus in memory, and its faults
//	port.go              a node's end of its links
//	port_table.go        the state of all links, without I/O: port_lane.go sends, port_incoming.go receives,
//	                     port_recovery.go repeats and gives up, port_failover.go picks a connection
//	port_backup.go       the backup connections of a port
//	direct*.go           roads: direct_table.go decides when there is one, without I/O
//	port_version.go      versions of the wire, and how two nodes agree on one
//
// A frame is opaque here. To add a kind of message between nodes, start at context/message.go.
package transport
