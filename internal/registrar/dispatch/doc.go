// Package dispatch serves the queue of runs that registrars keep. Package queue has its protocol.
//
// A queued run is an entry of the history that no node has yet. One registrar at a time holds a [Term] of the [Store], and
// is the dispatcher. It works in rounds: it takes the requests that have arrived, changes entries, commits them all at
// once, and only then answers. If anything fails, it drops all that it knows, and the next term reads the store again.
//
// Each step of a run raises its Moves, so the later step wins in every store:
//
//	                     +1                     +2
//	added ──▶ waiting ──────────▶ assigned ──────────▶ running, or over: as its node reports
//	            │  ▲              │   +1: a cancel is noted
//	         +1 │  └──────────────┘
//	            ▼   +3: its node returns it; with a noted cancel, it is over
//	           over
//
// # Rules
//
// The name of each rule's test has its number. Package order has the rules of priorities, groups and batches.
//
//	Q1  A start is answered only when its whole request is committed. No limit
//	    removes it: when the queue is full, the start is refused. An id or a key starts
//	    one run: both are in that commit, and a repeat gets that run.
//	Q2  A run stops waiting by one commit, which assigns it to a node or ends it.
//	Q3  An assigned run waits again only if its node returns it. If that node
//	    dies, the run is lost.
//	Q4  A node has no more runs than workers, counting those whose end is not
//	    committed.
//	Q5  A run that was canceled on its way to a node ends if the node returns it.
//	Q6  The cancel of a batch also ends the runs that are added while it lasts.
//	Q7  A run from a backup is on hold until it is released, also if its node
//	    returns it.
//	Q8  The next run of a group begins only when the processes of the last one are
//	    gone.
//	Q9  The request of a run is removed when the run begins or ends.
//	Q10 A run is accepted only for a name that the cluster has had, or that an
//	    operator has declared. It waits for an actor that takes it, and fails only
//	    if none has ever had its endpoint.
//
// # Inside
//
// dispatcher.go receives requests and seeks terms, and round.go runs a term. add.go accepts runs, exchange.go gives them
// to nodes, and end.go cancels and releases them. offer.go tells nodes of waiting runs, and await.go tells readers.
// keys.go decides idempotency keys and repeats. names.go remembers pools, and notes.go the settings of batches and the
// parts of large requests. chores.go has what is due by time.
//
// [Start] starts one goroutine, for which [Dispatcher.Close] waits.
package dispatch
