package manager

// A state says how far a run has come on its node.
type state uint8

// The states of a run. It begins as starting or as assigned.
const (
	unchanged state = iota // In the table: the event does nothing.
	starting               // Its client waits for the actor to take it. Only a cancel finds it on this node.
	assigned               // It is from the queue, and on its way to a worker. It is listed as queued.
	running                // The actor has taken the work.
	over                   // Its work has an outcome. If a retry may follow, see attempt.go.
	dropped                // It has never begun. Its client gets the error, and it leaves no record.
	returned               // It has never begun, and goes back to the queue.
	numStates
)

// An event is something that happens to a run. A cancel is none: it ends the work, and that ends the run.
type event uint8

const (
	workBegun   event = iota // The actor has taken the work. This may be repeated, or come after the end.
	workRefused              // The actor has done nothing, for a reason that may pass, and the run is not canceled.
	workEnded                // The work has ended in any other way.
	keyUsed                  // It has ended without a begin, but may have done something. A repeat must find the run.
	nodeStopped              // The node no longer waits for the end of the work.
	mismatched               // Its worker has not begun it, and other code may.
	numEvents
)

// transitions gives the state of a run after an event.
var transitions = [numStates][numEvents]state{
	starting: {workBegun: running, workRefused: dropped, workEnded: dropped, keyUsed: over},
	assigned: {workBegun: running, workRefused: returned, workEnded: over, nodeStopped: over, mismatched: returned},
	running:  {workRefused: over, workEnded: over, nodeStopped: over, mismatched: returned},
}

// isFinal reports whether no event changes s.
func (s state) isFinal() bool { return transitions[s] == [numEvents]state{} }
