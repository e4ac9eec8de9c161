package runs

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// This file is the registrar's end of the question of what an id means. resolve.go asks it.

// idTopic has a timeout that is long enough to replace a connection to a frozen broker.
var idTopic = Topic{Name: "ids", Slow: 250 * time.Millisecond, Timeout: 8 * time.Second}

// maxLookups is how many such questions a registrar works on at a time. Further ones wait in its connection.
const maxLookups = 512

// An idQuestion asks for the runs and batches that have an id, or its last digits.
type idQuestion struct {
	ID         string `cbor:"1,keyasint"`
	RunOwner   string `cbor:"2,keyasint,omitempty"` // If not empty, the runs of others do not count.
	BatchOwner string `cbor:"3,keyasint,omitempty"` // The same for batches.
	// Owns asks only whether RunOwner has work with the id.
	Owns bool `cbor:"4,keyasint,omitempty"`
}

// An idAnswer has up to two runs, or else up to two batches.
type idAnswer struct {
	Runs        []journal.Run `cbor:"1,keyasint,omitempty"`
	Batches     []journal.Run `cbor:"2,keyasint,omitempty"` // The newest run of each.
	Uncertainty uncertainty   `cbor:"3,keyasint,omitempty"`
	Why         string        `cbor:"4,keyasint,omitempty"` // The uncertainty, for people.
	IsOwn       bool          `cbor:"5,keyasint,omitempty"` // The answer to Owns.
	MayOwn      string        `cbor:"6,keyasint,omitempty"` // Why IsOwn may be false by mistake.
}

// An uncertainty says what an idAnswer may lack.
type uncertainty uint8

const (
	certain    uncertainty = iota
	incomplete             // A node is silent, or the store cannot tell. This often passes.
	unanswered             // No registrar has answered.
)

// err returns the uncertainty of a as an error.
func (a *idAnswer) err() error { return uncertain.Errorf("%s", a.Why) }

// A BatchFinder returns up to two batches of owner, or of anybody, whose ids end with digits, and why there may be
// others.
type BatchFinder func(digits, owner string) ([]identity.UUID, error)

// ServeIDs runs on a registrar, and tells nodes which runs or batches have an id, until stop is called. A question with
// Owns asks only whether an owner has work with the id, which owns decides.
func ServeIDs(bus journal.Bus, realm string, list Lister, batches BatchFinder, owns func(id, owner string) (bool, error)) (stop func(), err error) {
	// The handler returns nil to send no answer.
	return hedge.Serve(bus, idTopic.Subject(realm), maxLookups, func(data []byte) []byte {
		var q idQuestion
		if queue.Unmarshal(data, &q) != nil || !journal.IsID(q.ID) {
			return nil
		}
		if q.Owns {
			isOwn, err := owns(q.ID, q.RunOwner)
			// MayOwn says why a "no" may be wrong.
			return queue.Marshal(idAnswer{IsOwn: isOwn, MayOwn: uncertain.Reason(err)})
		}
		ctx, stop := context.WithTimeout(context.Background(), idTopic.Timeout)
		defer stop()
		a, err := q.answer(ctx, list, batches)
		if err != nil { // Another registrar may answer.
			return nil
		}
		return queue.Marshal(a)
	})
}

// answer finds the runs with the id of q or, if there are none, the batches. The last digits of a batch's id are first
// expanded to whole ids by batches. If nothing is found and any search was incomplete, the answer says so, because the
// id may exist. An error comes from list.
func (q *idQuestion) answer(ctx context.Context, list Lister, batches BatchFinder) (a idAnswer, err error) {
	// Two runs are enough to show that the id is ambiguous.
	found, err := list(ctx, journal.RunQuery{ID: q.ID, By: q.RunOwner, Limit: 2})
	a = answerOf(&found, q.ID)
	if err != nil || len(a.Runs) > 0 {
		return a, err
	}
	whole, isWhole := wholeID(q.ID)
	ids, whyIncomplete := []identity.UUID{whole}, ""
	if !isWhole {
		ids, err = batches(q.ID, q.BatchOwner)
		whyIncomplete = uncertain.Reason(err)
	}
	// The answer represents each batch by its newest run.
	for _, id := range ids {
		if found, err = list(ctx, journal.RunQuery{Batch: id, By: q.BatchOwner, Limit: 1}); err != nil {
			return a, err
		}
		a.Batches = append(a.Batches, found.Runs...)
		whyIncomplete = cmp.Or(whyIncomplete, found.Doubt)
	}
	if a.Uncertainty == certain && len(a.Batches) == 0 && whyIncomplete != "" {
		a.Uncertainty = incomplete
		a.Why = fmt.Sprintf("%s was not found, but may be a batch: %s", q.ID, whyIncomplete)
	}
	return a, nil
}

// answerOf converts the list of the runs with an id into an answer. An empty list that may be incomplete does not prove
// that there is no such run, so that answer is marked as incomplete.
func answerOf(list *journal.RunList, id string) idAnswer {
	if len(list.Runs) == 0 && list.Doubt != "" {
		return idAnswer{Uncertainty: incomplete, Why: fmt.Sprintf("run %s was not found, but may exist: %s", id, list.Doubt)}
	}
	return idAnswer{Runs: list.Runs}
}
