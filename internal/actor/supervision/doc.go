// Package supervision decides what a supervisor does when one of its children
// ends: which children stop, which start again and when, or that it gives up.
//
// A [Machine] has no goroutines, no clock, no lock and no I/O: its driver tells
// it what happened and when, and does what it says. These rules hold:
//
//	S1  A child that failed or must move starts again, unless it is Temporary.
//	    One that ended well starts again only if it is Permanent. One that its
//	    owner dismissed never does.
//	S2  OneForOne: no other child is touched. OneForAll: all others stop and start
//	    again, too. RestForOne: those that were added after it do.
//	S3  A child stopped because of another starts again, unless it is Temporary.
//	S4  No child runs twice at a time: it starts when its last run has ended.
//	    If the node of that run was lost, it waits until the run must have ended.
//	S5  Except with OneForOne, no child starts while one is stopping, and
//	    children start in their order, one when the one before is up.
//	S6  What ended by itself and starts again is a restart. Before it, there is a
//	    pause that doubles with every restart of that child within the window.
//	S7  More restarts than allowed within the window, and the machine gives up:
//	    no child starts any more.
//	S8  A move because of a drain is no restart, and has no pause. The loss of a
//	    node is no further restart if another loss has counted within the window,
//	    and after the child's run began. So nodes that are lost together count
//	    once, and a child that takes down one node after another counts each time.
package supervision
