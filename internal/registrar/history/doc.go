// Package history is what a registrar knows about runs and cancels, also after their nodes are gone.
//
// All registrars share one [Store]: their files with a Raft log (package replica), or a database (package postgres).
// Only the dispatcher writes runs; see package run. Nodes send their events to all registrars, and each one puts them there.
//
// A batch has a stored size, and tallies that count its runs by state. Each store changes a tally together with the
// run. Tallies are derived, so backups and copies do not carry them.
//
// # Rules
//
// The name of each rule's test has its number.
//
//	H2  A run whose node is silent is unknown, which is no end. It is lost only
//	    when its node has ended, an operator has said so, the dispatcher finds its
//	    time over, or the node itself no longer has the run.
//	H3  The notice that a node has ended settles its runs at once. The notice of a
//	    successor is refused while the node answers.
//	H4  A true end replaces a verdict. If the node comes back with the run still
//	    open, the run is canceled.
//	H7  The output that a node has saved stands in for the final record of a silent
//	    or lost attempt. It is removed when the store has that record (tails.go).
//	C1  A failed call is no run: only a query with Calls finds it, and its record has an id of its own.
//	C2  Failed calls are stored at a bounded rate, and those that are dropped are counted.
//	C3  A failed call has its details only if the node of its actor allows that.
//	C4  A node cannot give a failed call the id of a run or of another note.
//	K6  A key is held while its run is open, for store.KeyAge after that, and for
//	    store.KeyAge after a stored claim. A copy keeps its age.
//	K7  A released claim holds no key.
//	B1  A read that fails is flagged as incomplete, or not answered. It never yields
//	    an empty list, a key or a lost run.
//	B2  A registrar fails if the oldest one that answers has another store. With a
//	    database, it decides nothing before it has asked.
//
// # Inside
//
// find.go answers questions from the store's indexes. A node is asked only about its own runs in the answer, or about an
// id while the store is down (nodes.go). gone.go and declare.go check somebody's word that a node has ended.
// calls.go has failed calls. entries.go has the interface of both stores, and database.go compares
// those of the registrars. cancel_list.go stores a summary of each cancel.
//
// [History.Serve] starts goroutines for nodes, their ends, calls, tails, summaries, outcomes
// and that comparison. [History.Close] waits for them.
package history
