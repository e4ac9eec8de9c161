// Package manager holds the runs of a node. Package runs says what a run is, and has the client.
//
// # Rules
//
// The name of each rule's test has its number. Packages run and runs have the other rules.
//
//	R2  A cancel waits for a run that is on its way to the node. After the cancel
//	    has returned, the run does not begin.
//	R9  An end is stored before a client is told. If that takes too long, it is
//	    synced to the disk instead. Workers never wait for that.
//	R10 With a state directory, a run is noted there before its work begins.
//	R11 Its end stays there until the store has the whole record. A snooze stays
//	    with its request, so that a successor can queue the run again.
//	R12 A lease counts from when its last confirmed request was sent. It ends at
//	    once if the store has an end for the run, and nothing revives it.
//	R13 A run whose assignment is no longer new begins only if the dispatcher
//	    confirms it again. That refuses a canceled run.
//	R14 A node that stops gives each run an end. That of a queued run comes
//	    when its pool has ended the work, however long that takes. A Go handler
//	    gets its whole grace period.
//	R15 While a run has a retry left, only the dispatcher gets the end of its attempt,
//	    when nothing is left of the work. Others see that end only if it is final.
//	R16 No attempt follows a cancel, a bad request, or an attempt that has taken input.
//	    The mere end of the input counts, too, unless a loss repeats the run: then
//	    the next attempt gets that end. Input that no attempt has taken goes to the next.
//	    The dispatcher is told of a cancel that a crash could otherwise undo.
//	    A run counts as drained if only the stop of its node has canceled it.
//	R17 The latest output of an open run is saved in the history, at a bounded rate,
//	    unless the run is private. The work never waits for that.
//	R18 A node prefetches only while runs are short and succeed. A prefetched run waits
//	    its turn for a worker. It returns to the queue after a recall, a drain or half
//	    a second, and never begins after a cancel.
//	R19 Workers and their nodes only report facts. One function decides from them how an
//	    attempt has ended, who has canceled it, and whether a retry may follow.
//	R20 A result that is too large for its record is stored before the run ends, unless the run
//	    is private. So are the large arguments of an unqueued run that fails. While the servers
//	    are away, they stay in memory, and the notes get them before the end.
//	R21 A run whose Go handler ignores a stop stays open until the handler returns, or its
//	    node is gone. The run and its cancels say so after the grace period. If it is
//	    lost then, its first stop still decides whether it is repeated.
//	R22 A cancel that nobody has asked for ends no run as canceled, except for the drain
//	    of its node. A cancel that somebody has asked for is named, whatever it crosses.
//
// # Inside
//
// The [Manager] owns the runs. state.go has their states and transitions. start.go admits a run, work.go calls its
// actor, cancel.go cancels it, end.go ends it, and report.go tells the dispatcher. Only [decideOutcome] says how an
// attempt has ended, from what facts.go collects. Each running run has one goroutine, for which [Manager.Wait] waits.
// attempt.go has what retries need, and enforce.go gives deadlines to the pools.
// attach.go serves readers, pace.go bounds what is on its way to a slow one, and printed.go keeps what functions print.
// goactor.go does the runs of Go endpoints. On this node, a counter has the free places for them (reserver_counter.go).
// The node of any other actor grants each slot over a stream (slot.go).
// overdue.go waits for a handler that ignores its stop.
// entity.go finds or starts the entity of a queued run. mismatch.go returns a run that needs other code.
// snooze.go prepares a run whose job wants to run again later. results.go stores large results and arguments.
//
// Five parts change together with the state of a run, and so share the manager's lock:
//
//   - The consumer (consumer.go) sends all facts to the dispatcher, and takes runs from the queue. It reserves workers
//     first (reserver.go), and then starts or returns the runs that it gets (assignment.go).
//     Short runs may come before their workers (prefetch.go).
//   - The outbox (outbox.go) keeps each run on disk until the store has its end.
//   - The leaseTable (lease.go) renews leases.
//   - The outputCache (output.go) decides which output stays in memory.
//   - The tailSaver (tails.go) saves the latest output of open runs.
//
// The other parts do not use that lock. log.go keeps output on disk, actors.go knows the settings of pools, declare.go
// tells the queue of them, and access.go finds out whether clients
// can reach the cluster.
package manager
