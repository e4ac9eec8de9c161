// Package engine runs what is on one node: its actors, the links with other nodes, and the
// contexts over them. It moves bytes; package cluster gives them types.
//
// A [Node] holds the actors, and starts and cancels their tasks. Its other subjects have types of their own: the
// [LinkTable] sends to other nodes and detects their loss, the termTable hands over the names that the node holds, the
// monitor says why an actor has ended, and the [EndReport] collects the failures of a drain or a close.
//
// # The path of a call
//
// cluster/endpoint.go encodes the argument of a call, and all code below it is untyped.
//
//   - engine/open.go creates the parent's side. It waits while the link is full (driver/opening.go).
//   - On the actor's node, engine/dispatch.go reads the frame, and engine/accept.go checks it and runs the endpoint.
//     An opening that arrives late, as after a freeze, first waits for a round trip (engine/late.go).
//   - A call within a node gets its sides only on demand, as for a cancel, a list or a trace (driver/localcall.go).
//   - An argument or a result over 64 KiB travels in chunks, and so does any value that exceeds a message of NATS.
//   - A cancel by id or owner asks a registrar for the node (locate). It repeats its Kill until nothing is left there.
//   - An actor that passes on an error adds itself to the error's Path, and changes nothing else.
//   - A peer that breaks the protocol ends its context. An unreadable frame ends all contexts with that peer.
//   - An event, its log line and its span are made from the same data (observe), so they agree.
//
// # Cancels
//
// An opener cancels one context with a Cancel message, see package driver. [Node.Cancel] cancels a
// whole actor: it sends a Kill to the actor's node, which ends every task of the actor, takes its
// name out of the registry, and acknowledges. An ack says that the tasks have been told, not that
// they have ended. Each task ends with an Error that names the canceller, so every opener learns it.
// A canceled task cancels the contexts that it has open, in its own name and with its own cancel
// as the cause: the wave stays the same, and the hop is one more.
//
// # Goroutines
//
// The reader of a link runs receiver.Receive. It never blocks on user code, on room in a queue, or on a lock
// whose holder may block. Endpoints run on workers. Each canceled actor has a goroutine in Node.tasks that
// waits for its end, and the heartbeat and the journal have one each in lifecycle.service. [Node.End] waits for all
// of them, except for endpoints that ignore their cancel, which [EndReport.CloseFailures] names.
package engine
