package queue

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/runproto/goworker"
)

// A Request asks the dispatcher for one thing. Its type is its kind:
//
//	starting runs    [*Add], [*Adds], [*Part], [*Share], [*Size], [*Await], [*Watch]
//	doing runs       [Declare], [DeclareActors], [*Exchange], [Fetch], [*Gone], [*Loss]
//	large contents   [*Piece], [FetchPiece]
//	managing runs    [CancelRuns], [*Tree], [Release], [*BatchChange], [*ScheduleRequest]
//	asking           [Ping], [StatusQuery], [Forecast], [Waiters], [*NameQuestion]
//
// [EncodeRequest] turns it into a message; [Marshal] does not.
type Request interface {
	// putInto sets the field of w that stands for this kind.
	putInto(w *wireRequest)
}

// A Ping asks whether there is a dispatcher.
type Ping struct{}

// A Fetch asks for the data of a [Part].
type Fetch struct{ Part identity.UUID }

// A Declare tells the dispatcher about the pools of a node.
type Declare struct {
	Pools     []Pool // Nil if the node only repeats its schedules.
	Schedules *Declared
}

// A DeclareActors tells the dispatcher about the schedules of the Go actors of a node.
type DeclareActors struct{ Declaration *goworker.Declaration }

// A CancelRuns cancels the selected runs.
type CancelRuns struct{ Cancel *Cancel }

// A Release lets the selected runs begin that are on hold.
type Release Selection

// A StatusQuery asks for the [Status] of the queue.
type StatusQuery struct {
	IsSample bool // Only the counts of runs are wanted, and they may be slightly out of date.
}

// A Forecast asks when these runs become lost if their nodes stay silent.
type Forecast []identity.UUID

// Waiters asks why these runs wait.
type Waiters []Waiter

// IsSample reports whether a slightly outdated answer to r does no harm. The dispatcher then saves the round trip by
// which it proves that it is still the leader.
func IsSample(r Request) bool {
	switch r := r.(type) {
	// These only inform users: when runs of silent nodes become lost, and why runs wait.
	case Forecast, Waiters:
		return true
	case *NameQuestion:
		return true
	case *Exchange: // It only shows that its node is there.
		return r.isEmpty()
	case StatusQuery:
		return r.IsSample
	case *Watch: // A stored end is final, and the other news promise nothing.
		return true
	}
	return false
}
