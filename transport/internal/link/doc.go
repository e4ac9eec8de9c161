// Package link turns a bus that may lose messages into reliable links between nodes. A [Port] is one node's end of
// all its links. Between two ports, frames arrive once and in order, until one side gives up on the other. Package
// transport exports this package's types to users.
//
// Start reading at port.go, then follow a frame through port_send.go, port_writer.go and port_receive.go.
//
// # How a link works
//
// A node receives each [Class] of frames on a subject of its own (subject.go), so a cancel
// overtakes any amount of data. There is no order between the two classes. Small frames that wait
// at the same time share one message, a batch (port_batch.go has the format).
//
// The sender numbers its batches within a session and keeps them until the peer has acknowledged
// them. Acknowledgments travel with batches of the other direction when there are any. Batches are
// resent after a gap, a timeout or a reconnect. The receiver drops duplicates.
//
// A link ends when one side gives up on the other: it calls [Port.Forget], or the peer acknowledges
// nothing for [PortConfig.Grace]. The next session is then marked dirty, and the peer's
// [Receiver.Lost] is called before it receives anything of that session. Frames that the peer sent
// before it learned of the loss are lost as well. So a caller may get an error for work that was
// done, but never waits for an answer that cannot come.
//
// # Direct connections
//
// Two nodes that talk regularly open a TCP connection that bypasses the broker ([Port.OpenDirect]). It
// carries the same batches as the bus, so a link can switch between the two at any time. The node with
// the lower uuid offers its address and a secret ticket over the bus. If the other node cannot connect,
// it makes an offer in return. Both then prove that they have the ticket and, if the cluster uses keys,
// their own key and the cluster's. The connection uses TLS, except on loopback in a cluster without keys.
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
// # Goroutines
//
// A port has one writer, which publishes what senders do not publish themselves, resends batches and sends
// acknowledgments. A direct connection has a reader and a writer. A backup connection has a goroutine that opens and
// closes it. Close ends these goroutines and waits for them.
//
// # Where to look
//
//	port.go              a node's end of its links
//	subject.go           the subjects of a node
//	port_table.go        the state of all links, without I/O
//	port_lane.go         the send queue and sliding window for one peer and class, called a lane
//	port_incoming.go     ordering and acknowledging received batches
//	port_recovery.go     timeouts, resending and giving up
//	port_failover.go     which connection carries a link; port_backup.go opens the backup connections
//	direct*.go           direct connections; direct_table.go decides when to use one, without I/O
//	port_version.go      protocol versions, and how two nodes agree on one
//
// Frames are opaque to this package. To add a kind of message between nodes, start at context/message.go.
package link
