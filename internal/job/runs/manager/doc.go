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
//	R10 With a state directory, a run is noted there before its work begins.
//	R11 Its end stays there until the store has the whole record.
//	R12 A lease counts from when its last confirmed request was sent. It ends at
//	    once if the store has an end for the run, and nothing revives it.
//	R13 A run whose assignment is no longer new begins only if the dispatcher
//	    confirms it again. That refuses a canceled run.
//	R14 A node that stops gives each run an end. That of a queued run comes
//	    when its pool has ended the work, however long that takes.
//	R15 While a run has a retry left, only the dispatcher gets the end of its attempt,
//	    when nothing is left of the work. Others see that end only if it is final.
//	R16 No attempt follows a cancel, a bad request, or an attempt that has taken input
//	    or its end. Input that no attempt has taken goes to the next.
//	    A run counts as drained if only the stop of its node has canceled it.
//
// # Inside
//
// state.go has the states of a run, and their transitions. manager.go starts runs, work.go calls the actor, cancel.go
// cancels, end.go ends them, and report.go tells the registrars. Each running run has one goroutine, for which
// [Manager.Wait] waits.
//
// attach.go serves readers. output.go decides which output stays in memory, log.go writes it to package runlog, and
// pace.go bounds what is on its way to a slow reader. printed.go keeps what functions print.
//
// reserver.go reserves workers for the runs that the queue offers, consumer.go asks for these runs, and assignment.go starts or
// returns them. declare.go tells the queue of the node's pools. standin.go lets package cluster cancel queued runs.
//
// attempt.go has what retries need, and progress.go what a job learns and reports.
//
// remember.go keeps runs in package notes. enforce.go gives their deadlines to the pools, and lease.go renews them.
package manager
