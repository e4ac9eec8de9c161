// Package manager holds the runs of a node. Package runs says what a run is, and has the client.
//
// # Rules
//
// The name of each rule's test has its number. Package runs has the other rules.
//
//	R2  A cancel waits for a run that is on its way to the node. After the cancel
//	    has returned, the run does not begin.
//	R5  A kept cancel applies once, to the runs that the node has at that moment.
//	R7  A run of a batch is accepted only when the registrars list it.
//	R9  An end is stored before a client is told. If that fails, the client is
//	    asked to store it. Workers never wait for that.
//
// # Inside
//
// state.go has the states of a run, and their transitions. manager.go starts and ends runs, work.go calls the actor,
// cancel.go cancels, and report.go tells the registrars. Each running run has one goroutine, for which [Manager.Wait]
// waits.
//
// attach.go serves readers. output.go decides which output stays in memory, log.go writes it to package runlog, and
// pace.go bounds what is on its way to a slow reader.
//
// seek.go reserves workers for the runs that the queue offers, take.go asks for these runs, and assignment.go starts or
// returns them. declare.go tells the queue of the node's pools. standin.go lets package cluster cancel queued runs.
package manager
