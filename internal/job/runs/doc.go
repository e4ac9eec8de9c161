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
// decide who may do what with a run; nodes trust each other. Managers report each state of a run to the registrars,
// whose history answers when the manager is gone ([journal.RunRecord]).
//
// A queued run waits in the store of the registrars, and a manager takes it from there when it has a worker. Package
// dispatch has the rules of that queue, which the tests of this package prove.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	R2  A cancel follows a run that is just starting. After the cancel
//	    has returned, the run does not begin.
//	R4  A cancel that cannot reach a node fails, and the registrars keep it. The
//	    node applies it before it begins another queued run.
//	R5  A kept cancel applies once, to the runs that the node has at that moment.
//	R7  A run of a batch is accepted only when the registrars list it.
//	R8  The cancel of a batch fails if a list may lack some of its runs.
//
// # Inside
//
// manager.go starts and ends runs, work.go calls the actor, and attach.go serves readers. Each running run has one
// goroutine, for which [Manager.Wait] waits. output.go decides which output stays in memory, and cursor.go what a
// reader gets; neither does I/O. pace.go bounds what is on its way to a slow reader.
// log.go writes output to package runlog, and record.go reports to the registrars.
//
// seek.go finds workers for the runs that the registrars offer, take.go takes them, and declare.go tells the queue of
// the node's pools. relay.go lets the cancels of package cluster find queued runs.
//
// kept.go has both ends of a cancel for a silent node.
//
// [Client] is in client.go, submit.go, stored.go, reader.go, peek.go, replay.go, key.go and batch.go.
package runs
