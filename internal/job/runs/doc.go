// Package runs lets work go on while its client is away. A [Starter] creates runs, an [Attacher] reads and awaits them,
// and a [Client] finds and cancels them. The package also has their messages to the nodes.
//
// A run is a context that a node holds open in the name of the client that started it. The node that does the
// work holds it, if that node has a manager (package manager). So the run goes on without the gateway
// through which it began, and without a registrar. The manager numbers the output and holds the latest part of it in
// memory. Any number of readers may attach from any node, and a slow reader delays neither the work nor the
// other readers.
//
// The manager acts under the id of the run, as a gateway does for a request. So every tool that shows, explains
// or cancels contexts also works for runs.
//
// A manager is a service of its node, which HTTP clients cannot call by name. Gateways
// decide who may do what with a run; nodes trust each other. Managers report each state of a run to the dispatcher
// (package run). The history answers when the manager is gone ([journal.RunRecord]).
//
// A queued run waits in the store of the registrars, and a manager takes it from there when it has a worker. Package
// dispatch has the rules of that queue.
//
// [Client.Stop] finds out once what an id names. It tries a job of this gateway, a run, other running work and a batch,
// in this order.
//
// # Rules
//
// The name of each rule's test has its number. Packages run and manager have the other rules.
//
//	R4  A cancel that cannot reach a node fails, and the registrars keep it.
//	R8  The cancel of a batch fails if a list may lack some of its runs.
//
// # Inside
//
// start.go, submit.go and key.go start runs, repeat.go decides when a start is sent again, and stored.go encodes
// requests for the queue. in_order.go queues many at once. reader.go, peek.go and replay.go read output, and await_end.go gets only the end.
// cancel.go, stop.go, batch.go and kept.go cancel, after resolve.go has asked a registrar (ids.go) what an id means.
// follow.go takes a reader from one attempt (attempt.go) to the next. tree.go cancels and awaits descendants.
// protocol.go, frame.go and record.go have what managers send and store.
//
// With call.go, an entrance reports a failed call. Readers get what a function prints only if they ask for it
// (printed.go). tail.go has the output that outlasts the crash of a node.
package runs
