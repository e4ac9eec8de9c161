package queue

import (
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
)

// This file has the messages by which a node learns the ends of the runs for which it waits. The node names each run once,
// and the dispatcher sends news when it has committed them. So a wait causes no messages while it lasts.

const (
	// MaxWatched is how many runs one [Watch] may add, and how many it may drop.
	MaxWatched = 256
	// WatchEvery is the longest pause between the requests of a session.
	//
	// Limit (failures): Wait for the end of a run at a dispatcher that crashes or hangs: {} and {AnswerTimeout}. If no retry can
	// follow, the client then asks the node of the run.
	WatchEvery = time.Second
)

// A Watch changes for which runs its sender gets [News]. An empty one keeps the session alive. The answer counts the
// news of the session so far, which shows lost ones. It is the refusal [Unknown] if the dispatcher lacks the session.
type Watch struct {
	Session uint64          `cbor:"1,keyasint"`
	IsFirst bool            `cbor:"2,keyasint,omitempty"` // The session replaces the sender's earlier one.
	Add     []Watched       `cbor:"3,keyasint,omitempty"`
	Drop    []identity.UUID `cbor:"4,keyasint,omitempty"`
}

// A Watched is a run for which somebody waits.
type Watched struct {
	_     struct{} `cbor:",toarray"`
	Run   identity.UUID
	Owner string // Unless it is empty, the run of another owner counts as unknown.
}

// News say what has become of watched runs.
type News struct {
	Session uint64              `cbor:"1,keyasint"`
	Ends    []journal.RunRecord `cbor:"2,keyasint,omitempty"` // See [WholeEnd].
	// Elsewhere has the runs for which only the history or their nodes have an answer. They are no longer watched.
	Elsewhere []identity.UUID `cbor:"3,keyasint,omitempty"`
	// Final has the runs whose last attempts are at nodes. Those can tell the ends even without a dispatcher.
	Final []identity.UUID `cbor:"4,keyasint,omitempty"`
}

// NewsSubject returns where a node gets its [News].
func NewsSubject(realm string, node identity.UUID) string {
	return prefix(realm) + "n." + node.String() + ".ends"
}
