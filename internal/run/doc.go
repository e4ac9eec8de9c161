// Package run states how a run is stored. A run is work that outlives its client.
//
// A run has one source of truth, its entry in the store, and one writer, the dispatcher. Nodes do the work, and send the
// dispatcher facts about their attempts. Everybody else reads.
//
// # Rules
//
// The name of each rule's test has its number. The dispatcher and the manager have further rules of their own.
//
//	W1   A run is stored before its work begins. One that bypasses the queue is
//	     stored as assigned to its node, in the commit that has its key, its batch
//	     and its ancestors. Without a dispatcher, it does not begin.
//	W2   If its actor refuses such a run, the node returns it. It then leaves no
//	     record, and its id and key are free, unless a cancel or a repeat has found it.
//	W3   A repeat of its start gets the run once that has begun, or its node is
//	     silent. Until then, the run may still be returned, so the repeat waits.
//	W4   Only the dispatcher writes a run, except in a restore or an import.
//	     Reads never write.
//	W5   A node sends facts only in exchanges, and repeats each until it is
//	     confirmed. A fact names its run and the version of its attempt.
//	W6   A fact about another attempt than the stored one changes nothing. There are
//	     two exceptions: a true end replaces the verdict "lost", and a later
//	     attempt replaces the entry of a store that has gone back in time.
//	W7   A node that works on an attempt which has been called lost is told to cancel it.
//	W8   The dispatcher asks nodes about their runs. A run that its node lacks returns
//	     if it has not begun, and is lost otherwise.
//	W9   In each leader term, and after each absence, a node says again which runs
//	     it has. If the store may have gone back, it adds the ends that it remembers.
//	W10  A node is silent if the registry lacks it, or it leaves the dispatcher's
//	     questions unanswered.
//	W11  A cancel is a field of the open run. The first canceller stays, and a later
//	     cancel can only add a kill. The dispatcher repeats it until the node
//	     reports the end. No attempt follows it, and a lost run names it.
//	W12  The canceller also calls the manager of the run. So running work ends as
//	     fast as a call does, and also while the store is down.
package run
