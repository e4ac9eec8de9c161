package queue

import (
	"context"
	"errors"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/link/lag"
)

// This file has the message with several starts. sharing.go fills it with those of unrelated callers.

const (
	// MaxAdds is how many starts one message may have.
	MaxAdds = 256
	// maxAddsBytes keeps one message from filling a round of the dispatcher, or a slow link.
	maxAddsBytes = 256 << 10
)

// Adds has several starts. The dispatcher handles them in their order and in one commit, and answers each with an [Added].
type Adds struct {
	All []EncodedAdd `cbor:"1,keyasint"`
	// InOrder says that no start may overtake an earlier one. The first refusal then ends the message, and its answer.
	InOrder bool `cbor:"2,keyasint,omitempty"`
}

// An EncodedAdd is an [Add] after [Marshal]. So its size is known, and one that cannot be read harms no other.
type EncodedAdd = cbor.RawMessage

// An Added answers one start of [Adds].
type Added struct {
	ID      identity.UUID `cbor:"1,keyasint,omitzero"`  // That of the run, if this is just as [Add.Queued] says.
	Run     *journal.Run  `cbor:"2,keyasint,omitempty"` // Otherwise the run, such as that of an earlier start.
	Refusal Refusal       `cbor:"3,keyasint,omitempty"`
	Why     string        `cbor:"4,keyasint,omitempty"`
}

// Queued returns the run of a as the answer to a start has it, unless the dispatcher has added something. Both ends rely
// on it, so it must not change.
func (a *Add) Queued() journal.Run {
	r := a.Record.Run
	r.State = journal.RunQueued
	r.Stored, r.Kept = true, true
	r.Summary = ""
	r.Since = r.Since.UTC()
	return r
}

// answerTo returns what the dispatcher would have answered to add alone.
func (a *Added) answerTo(add *Add) (Answer, error) {
	answer := Answer{Run: a.Run, Refusal: a.Refusal, Why: a.Why}
	if a.Refusal != 0 {
		return answer, &RefusedError{a.Refusal, a.Why}
	}
	if a.ID != (identity.UUID{}) {
		answer.Run = new(add.Queued())
		answer.Run.Since = answer.Run.Since.Round(time.Microsecond) // As a message has it.
	}
	return answer, nil
}

// hasRoom reports whether a message whose starts have size bytes can take the further start add. The first always fits.
func (c *Client) hasRoom(r *Adds, size int, add EncodedAdd) bool {
	most := min(maxAddsBytes, c.Bus.MaxPayload()/2) // The other half is a margin.
	return len(r.All) == 0 || len(r.All) < MaxAdds && size+len(add) <= most
}

// tryAdds sends r once. An answer without the starts counts as none.
func (c *Client) tryAdds(ctx context.Context, r *Adds) ([]Added, error) {
	a, err := c.Try(ctx, r)
	isCut := r.InOrder && len(a.Added) > 0 && len(a.Added) < len(r.All)
	if err == nil && len(a.Added) != len(r.All) && !isCut {
		return nil, ErrUnanswered
	}
	return a.Added, err
}

// TryInOrder sends one message with as many of adds as fit, and returns the runs of the first ones. It ends before the
// first that has no run, for which [Client.Ask] tells why. isUnsure says that the runs of the other starts may exist,
// too.
func (c *Client) TryInOrder(ctx context.Context, adds []*Add) (runs []*journal.Run, isUnsure bool, err error) {
	finding, stop := lag.WithTimeout(ctx, askTimeout)
	defer stop()
	if err := c.Find(finding); err != nil {
		return nil, false, err
	}
	r, size := &Adds{InOrder: true}, 0
	for _, add := range adds {
		data := Marshal(add)
		if !c.hasRoom(r, size, data) {
			break
		}
		r.All, size = append(r.All, data), size+len(data)
	}
	added, err := c.tryAdds(ctx, r)
	runs = make([]*journal.Run, 0, len(added))
	for i := range added {
		a, _ := added[i].answerTo(adds[i]) // A refusal has no run.
		if a.Run == nil {
			break
		}
		runs = append(runs, a.Run)
	}
	return runs, errors.Is(err, ErrUnanswered), err
}
