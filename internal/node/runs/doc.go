// Package runs lets work go on while its client is away.
//
// A run is a context that a node holds open in the name of who started it. That node is the one
// that does the work, if it has a [Keeper]. So the run needs neither the gateway through which it
// began nor a registrar. The keeper numbers the output and holds the latest part of it in memory.
// Any number of readers may attach from any node, and a slow one holds up nobody.
//
// The keeper acts under the id of the run, as a gateway does for a request. So whatever shows,
// explains or cancels contexts does that for runs, too.
//
// A keeper is a service of its node ([cluster.Node.Offer]), which HTTP clients cannot call by name.
// Gateways decide who may do what with a run; nodes trust each other. Registrars find a run by
// asking the nodes ([journal.RunIndex]).
//
// # Inside
//
// output.go decides which output is kept, and does no I/O. keeper.go has the life of a run, work.go
// its context, and attach.go its readers. client.go is the other end. Each run has one goroutine,
// for which [Keeper.Wait] waits.
package runs
