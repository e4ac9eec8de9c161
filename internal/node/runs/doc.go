// Package runs lets work go on while its client is away.
//
// A run is a context that a node holds open in the name of the client that started it. The node that does the
// work holds it, if that node has a [Manager]. So the run needs neither the gateway through which it began nor
// a registrar. The manager numbers the output and holds the latest part of it in memory. Any number of readers
// may attach from any node, and a slow reader delays neither the work nor the other readers.
//
// The manager acts under the id of the run, as a gateway does for a request. So every tool that shows, explains
// or cancels contexts also works for runs.
//
// A manager is a service of its node ([cluster.Node.Offer]), which HTTP clients cannot call by name. Gateways
// decide who may do what with a run; nodes trust each other. Registrars find a run by asking the nodes
// ([journal.RunIndex]).
//
// # Inside
//
// output.go decides which output is kept, and does no I/O. manager.go starts and ends runs, work.go calls the
// actor, and attach.go serves readers. client.go is the client of a manager. Each run has one goroutine, for
// which [Manager.Wait] waits.
package runs
