package journal

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/internal/base/must"
	"github.com/tandem-actors/tandem/internal/link/hedge"
	"github.com/tandem-actors/tandem/internal/link/oversize"
)

// maxExplains is how many explanations a registrar works on at a time for nodes.
const maxExplains = 4

// An explainAnswer answers the question of a node about an id.
type explainAnswer struct {
	Explanation []byte `cbor:"1,keyasint,omitempty"` // JSON, or nothing after a failure.
	Failure     string `cbor:"2,keyasint,omitempty"`

	Matches     []string `cbor:"4,keyasint,omitempty"` // The first of an [AmbiguousError].
	IsUncertain bool     `cbor:"5,keyasint,omitempty"` // The id is unknown, but may exist.
}

// maxMatches is how many things an answer names that an id may stand for.
const maxMatches = 8

// failureOf returns the answer for an error of an explanation.
func failureOf(err error) explainAnswer {
	a := explainAnswer{Failure: err.Error(), IsUncertain: errors.Is(err, fault.ErrUnreachable)}
	if several, ok := errors.AsType[*AmbiguousError](err); ok {
		a.Matches = several.Matches[:min(len(several.Matches), maxMatches)]
	}
	return a
}

// An ExplainQuestion asks about an id within the work of an owner, or within all work if that is empty.
type ExplainQuestion struct {
	ID    string `cbor:"1,keyasint"`
	Owner string `cbor:"2,keyasint"`
}

// ServeExplanations answers the questions of [Node.Explain] with explain until stop is called. An error of explain says
// that the id is unknown, unless it wraps an [*AmbiguousError]. One that matches [fault.ErrUnreachable] adds that the id
// may exist nevertheless.
func (c *Collector) ServeExplanations(explain func(id, owner string) (*Explanation, error)) (stop func(), err error) {
	return hedge.Serve(c.cfg.Bus, c.subjects.explain(), maxExplains, func(data []byte) []byte {
		var q ExplainQuestion
		if decoder.Unmarshal(data, &q) != nil || !IsID(q.ID) {
			return nil
		}
		return encodeExplanation(explain(q.ID, q.Owner))
	})
}

// encodeExplanation returns the answer with err, or with as much of x as fits into a page.
func encodeExplanation(x *Explanation, err error) []byte {
	for err == nil {
		var text []byte
		if text, err = json.Marshal(x); err != nil {
			break
		}
		if answer := must.Get(encoder.Marshal(explainAnswer{Explanation: text})); len(answer) <= oversize.Page || len(x.Path)+len(x.Others) == 0 {
			return answer
		}
		// The counts still say how many there are.
		x.Path, x.Others = x.Path[:len(x.Path)/2], x.Others[:len(x.Others)/2]
	}
	return must.Get(encoder.Marshal(failureOf(err)))
}

// Explain asks a registrar who has stopped what has that id; see the function [Explain]. Unless owner is empty, the ids
// of the work of others are unknown.
//
// The error matches [fault.ErrNotFound] if nothing is known of id, [fault.ErrMisuse] if it is no id or several things
// have it, and [fault.ErrUnreachable] if no registrar answers. If the registrar knows nothing of id but may lack it, the
// error matches both ErrNotFound and ErrUnreachable. If several things have the id, it wraps an [*AmbiguousError].
func (n *Node) Explain(ctx context.Context, id, owner string) (*Explanation, error) {
	if !IsID(id) {
		return nil, &answerError{fmt.Sprintf("%.64q is not an id", id), fault.ErrMisuse}
	}
	var a explainAnswer
	x := new(Explanation)
	switch err := n.askAndRetry(ctx, n.subjects.explain(), ExplainQuestion{id, owner}, &a); {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, &answerError{"no registrar has explained the id: " + err.Error(), fault.ErrUnreachable}
	case len(a.Matches) > 0:
		return nil, &answerError{a.Failure, errors.Join(fault.ErrMisuse, &AmbiguousError{ID: id, Matches: a.Matches})}
	case a.IsUncertain:
		return nil, &answerError{a.Failure, errors.Join(fault.ErrNotFound, fault.ErrUnreachable)}
	case a.Failure != "":
		return nil, &answerError{a.Failure, fault.ErrNotFound}
	}
	if err := json.Unmarshal(a.Explanation, x); err != nil {
		return nil, fmt.Errorf("the explanation of a registrar: %w", err)
	}
	// Lines trusts the depths of the steps.
	for i, s := range x.Path {
		if s.Depth < 0 || s.Depth > i {
			return nil, fmt.Errorf("the explanation of a registrar: step %d has the depth %d", i, s.Depth)
		}
	}
	return x, nil
}

// An answerError has a text of its own, and matches a standard error.
type answerError struct {
	text string
	kind error
}

func (e *answerError) Error() string { return e.text }

// Unwrap returns the standard error.
func (e *answerError) Unwrap() error { return e.kind }

// ExplainRefusal is like [HistoryRefusal] for the request to explain an id.
func ExplainRefusal(why string) []byte {
	return must.Get(encoder.Marshal(explainAnswer{Failure: why, IsUncertain: true}))
}
