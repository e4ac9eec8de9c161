package batches

import (
	"context"
	"errors"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/protocol/uncertain"
)

// A question has one of Search, Count and Digits.
type question struct {
	// ID is the same in all copies of a question, which a node sends while it waits. They share one answer.
	ID     identity.UUID `cbor:"1,keyasint"`
	Search *search       `cbor:"2,keyasint,omitempty"`
	Count  *countQuery   `cbor:"3,keyasint,omitempty"`
	Digits string        `cbor:"4,keyasint,omitempty"` // Asks for the batches whose ids end with these.
	By     string        `cbor:"5,keyasint,omitempty"` // Narrows them to those of an owner.
}

// A countQuery asks for the counts of a selection.
type countQuery struct {
	Selection Selection `cbor:"1,keyasint"`
}

type answer struct {
	IDs   []identity.UUID `cbor:"1,keyasint,omitempty"`
	More  bool            `cbor:"2,keyasint,omitempty"`
	Doubt string          `cbor:"3,keyasint,omitempty"` // Why IDs may lack a batch.
	Batch *Batch          `cbor:"4,keyasint,omitempty"`
}

const (
	maxQuestions  = 128         // How many a registrar works on at a time. Further ones wait in its connection.
	answerTimeout = time.Minute // A count reads each run that works or was repeated, and there may be many.
)

var topic = runs.Topic{Name: "batches", Slow: time.Second, Timeout: answerTimeout}

// Serve answers the questions of nodes about batches from s until stop is called. A node resends its question while it
// waits, so identical messages share one computation. The functions of s must not fail.
func Serve(bus journal.Bus, realm string, s Source) (stop func(), err error) {
	return topic.Serve(bus, realm, maxQuestions, s.serve)
}

// serve decodes a node's question about batches, and returns the encoded answer. After any error it returns nil, which
// sends no reply: the node has then stopped waiting, or gets the answer of another registrar.
func (s *Source) serve(ctx context.Context, data []byte) []byte {
	var q question
	if queue.Unmarshal(data, &q) != nil {
		return nil
	}
	a, err := s.answer(ctx, q)
	if err != nil {
		return nil
	}
	return queue.Marshal(a)
}

// answer answers the one request in q: a search, a count, or a lookup of batches by the last digits of their ids.
func (s *Source) answer(ctx context.Context, q question) (a answer, err error) {
	switch {
	case q.Search != nil:
		return s.search(ctx, *q.Search)
	case q.Count != nil:
		a.Batch, err = s.Count(ctx, q.Count.Selection)
	case !journal.IsID(q.Digits):
		err = errors.New("an empty question about batches")
	default:
		// By limits the lookup to one owner. Doubt tells the asker why ids may be missing.
		ids, incomplete := s.Store.Batches(q.Digits, q.By)
		a.IDs, a.Doubt = ids, uncertain.Reason(incomplete)
	}
	return a, err
}

// OwnerAsked returns the owner to whose batches an encoded question is limited, or "".
func OwnerAsked(data []byte) string {
	var q question
	switch {
	case queue.Unmarshal(data, &q) != nil:
		return ""
	case q.Search != nil:
		return q.Search.By
	case q.Count != nil:
		return q.Count.Selection.OnlyBy
	}
	return q.By
}
