package queue

import (
	"context"
	"fmt"
	"slices"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// A result that is too large for its record stays on its node. If a step waits for it, the queue keeps a copy in parts,
// because the node may be gone when the step begins. A dispatcher of release 0.6.0 takes both requests for pings, and so
// wants and has no result.

// MaxKeptResult is the size of the largest result that the queue keeps, as JSON.
//
// Limit (runs): Result that the queue keeps for a waiting step: {bytes}, and half of the room for queued runs for all
// results. Its node logs a warning, and the step can read the result only while that node has it. Setting: `--history-size`.
const MaxKeptResult = 128 << 20

// A Result is that of a run which has succeeded.
type Result struct {
	Run  identity.UUID `cbor:"1,keyasint"`
	Data []byte        `cbor:"2,keyasint"`
}

// A ResultCopy describes the copy of a [Result].
type ResultCopy struct {
	Run   identity.UUID   `cbor:"1,keyasint"`
	Node  identity.UUID   `cbor:"2,keyasint"` // The one that has made the result.
	Size  int             `cbor:"3,keyasint"`
	Parts []identity.UUID `cbor:"4,keyasint,omitempty"` // Nil until they are uploaded.
}

// OfferResults asks whether the queue needs some results. It keeps those of them that come with their parts.
type OfferResults struct {
	Copies []ResultCopy `cbor:"1,keyasint,omitempty"`
	// Abandoned has the parts of an upload that has failed.
	Abandoned []identity.UUID `cbor:"2,keyasint,omitempty"`
}

// A FindResult asks for the [ResultCopy] of a run.
type FindResult struct{ Run identity.UUID }

// A ResultNeed is what the dispatcher says about an offered result.
type ResultNeed uint8

// The needs.
const (
	ResultUnneeded ResultNeed = iota // No step waits for it now.
	ResultWanted                     // Its parts are to be uploaded.
	ResultKept                       // The queue has it.
	ResultTooLarge                   // A step waits for it, but it exceeds MaxKeptResult or the free room.
)

// KeepResults uploads those results of node for which steps wait, and returns the need for each, also after an error.
func (c *Client) KeepResults(ctx context.Context, node identity.NodeID, results []Result) ([]ResultNeed, error) {
	needs := make([]ResultNeed, len(results))
	copies := make([]ResultCopy, len(results))
	for i, r := range results {
		copies[i] = ResultCopy{Run: r.Run, Node: node.UUID, Size: len(r.Data)}
	}
	for first := 0; first < len(copies); first += journal.MaxPage {
		a, err := c.Ask(ctx, &OfferResults{Copies: copies[first:min(first+journal.MaxPage, len(copies))]})
		if err != nil {
			return needs, err
		}
		copy(needs[first:], a.Needs)
	}
	for i := range needs {
		if needs[i] != ResultWanted {
			continue
		}
		need, err := c.uploadResult(ctx, copies[i], results[i].Data)
		if err != nil {
			return needs, fmt.Errorf("upload the result of run %v: %w", results[i].Run, err)
		}
		needs[i] = need
	}
	return needs, nil
}

func (c *Client) uploadResult(ctx context.Context, offered ResultCopy, data []byte) (_ ResultNeed, err error) {
	if offered.Parts, err = c.Upload(ctx, data); err != nil {
		// The parts would take the room of large requests until they expire, as they still do if this fails.
		_, _ = c.Try(context.WithoutCancel(ctx), &OfferResults{Abandoned: offered.Parts})
		return ResultWanted, err
	}
	a, err := c.Ask(ctx, &OfferResults{Copies: []ResultCopy{offered}})
	if err != nil || len(a.Needs) == 0 {
		return ResultWanted, err
	}
	if a.Needs[0] == ResultWanted {
		return ResultWanted, fmt.Errorf("%w: some of its parts have expired", fault.ErrBusy)
	}
	return a.Needs[0], nil
}

// Upload stores data in parts, which expire unless a further request names them. After an error, it returns those that may
// be stored.
func (c *Client) Upload(ctx context.Context, data []byte) (parts []identity.UUID, _ error) {
	// Half of a message leaves room for the other fields. Each part names the earlier ones, so that the queue keeps
	// these during a long upload.
	for piece := range slices.Chunk(data, min(MaxPart, c.Bus.MaxPayload()/2)) {
		part := &Part{ID: identity.New(), Data: piece, Earlier: parts}
		parts = append(parts, part.ID)
		if _, err := c.Ask(ctx, part); err != nil {
			return parts, err
		}
	}
	return parts, nil
}

// Download appends the data of parts to data.
func (c *Client) Download(ctx context.Context, data []byte, parts []identity.UUID) ([]byte, error) {
	for _, id := range parts {
		a, err := c.Ask(ctx, Fetch{Part: id})
		if err != nil {
			return nil, err
		}
		data = append(data, a.Data...)
	}
	return data, nil
}
