package queue

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/journal"
)

// A result that is too large for its record stays on its node. If a step waits for it, the queue keeps a copy in parts,
// because the node may be gone when the step begins. A dispatcher of release 0.6.0 takes both requests for pings, and so
// has no result, and leaves each need unknown.

// MaxKeptResult is the size of the largest result that the queue keeps, as JSON.
//
// Limit (runs): Result that the queue keeps for a waiting step: {bytes}, and an eighth of the history for all such results.
// Its node logs an error, and the step can read the result only while that node has it. Setting: `--history-size`.
const MaxKeptResult = 128 << 20

// A Result is that of a run which has succeeded.
type Result struct {
	Run  identity.UUID `cbor:"1,keyasint"`
	Data []byte        `cbor:"2,keyasint"` // Nil if its node has dropped it.
}

// A ResultCopy describes the copy of a [Result].
type ResultCopy struct {
	Run   identity.UUID   `cbor:"1,keyasint"`
	Node  identity.UUID   `cbor:"2,keyasint"` // The one that has made the result.
	Size  int             `cbor:"3,keyasint"`
	Parts []identity.UUID `cbor:"4,keyasint,omitempty"` // Nil until they are uploaded.

	IsDropped bool `cbor:"5,keyasint,omitempty"` // The node no longer has the result, and only asks whether that does harm.
}

// OfferResults asks whether the queue needs some results. It keeps those of them that come with their parts.
type OfferResults struct {
	Copies []ResultCopy `cbor:"1,keyasint,omitempty"`
	// Abandoned has the parts of an upload that has failed.
	Abandoned []identity.UUID `cbor:"2,keyasint,omitempty"`
}

// A FindResult asks for the [ResultCopy] of a run, and for the need that was last answered if there is none.
type FindResult struct{ Run identity.UUID }

// A ResultNeed is what the dispatcher says about an offered result.
type ResultNeed uint8

// The needs.
const (
	ResultUnknown  ResultNeed = iota // No dispatcher has answered, or a server is too old to keep results.
	ResultUnneeded                   // No step waits for it now.
	ResultWanted                     // Its parts are to be uploaded.
	ResultKept                       // The queue has it.
	ResultRefused                    // A step waits for it, but it exceeds MaxKeptResult or the free room, or is dropped.
)

// IsOpen reports whether the queue may still want the result.
func (n ResultNeed) IsOpen() bool { return n == ResultUnknown || n == ResultWanted }

func (r Result) copyAt(node identity.NodeID) ResultCopy {
	return ResultCopy{Run: r.Run, Node: node.UUID, Size: len(r.Data), IsDropped: r.Data == nil}
}

// NeedsOf returns the need for each of the results of node, also after an error.
func (c *Client) NeedsOf(ctx context.Context, node identity.NodeID, results []Result) ([]ResultNeed, error) {
	needs := make([]ResultNeed, len(results))
	for first := 0; first < len(results); first += journal.MaxPage {
		var offer OfferResults
		for _, r := range results[first:min(first+journal.MaxPage, len(results))] {
			offer.Copies = append(offer.Copies, r.copyAt(node))
		}
		a, err := c.Ask(ctx, &offer)
		if err != nil {
			return needs, err
		}
		if len(a.Needs) == len(offer.Copies) {
			copy(needs[first:], a.Needs)
		}
	}
	return needs, nil
}

// KeepResults uploads those results of node for which steps wait, and returns the need for each, also after an error.
func (c *Client) KeepResults(ctx context.Context, node identity.NodeID, results []Result) ([]ResultNeed, error) {
	needs, err := c.NeedsOf(ctx, node, results)
	if err != nil {
		return needs, err
	}
	for i, r := range results {
		if needs[i] != ResultWanted {
			continue
		}
		if needs[i], err = c.uploadResult(ctx, r.copyAt(node), r.Data); err != nil {
			return needs, fmt.Errorf("upload the result of run %v: %w", r.Run, err)
		}
	}
	return needs, nil
}

// LogRefusal logs that a step waits for r, of which the queue keeps no copy.
func (r Result) LogRefusal(log *slog.Logger) {
	if r.Data == nil {
		// Log: A step will fail to read the result of `run`, which its node has dropped for lack of room before the servers
		// had a copy. Raise `limits.run_memory` or `limits.max_runs`, or return an address instead.
		log.Error("result was dropped before its step could read it", slog.String("run", r.Run.String()))
		return
	}
	// Log: The result of `run` has `bytes` and exceeds the [limits](limits.md#runs) of the queue, so the step that waits
	// for it cannot read it once its node has stopped. Raise `--history-size`, or return an address instead.
	log.Error("result is too large to keep for its step", slog.String("run", r.Run.String()), slog.Int("bytes", len(r.Data)))
}

func (c *Client) uploadResult(ctx context.Context, offered ResultCopy, data []byte) (_ ResultNeed, err error) {
	if offered.Parts, err = c.upload(ctx, data, true /* of a result */); err != nil {
		// The parts would take the room of other uploads until they expire, as they still do if this fails.
		_, _ = c.Try(context.WithoutCancel(ctx), &OfferResults{Abandoned: offered.Parts})
		return ResultWanted, err
	}
	a, err := c.Ask(ctx, &OfferResults{Copies: []ResultCopy{offered}})
	if err != nil {
		return ResultWanted, err
	}
	if len(a.Needs) != 1 {
		return ResultUnknown, nil
	}
	if a.Needs[0] == ResultWanted {
		return ResultWanted, fmt.Errorf("%w: some of its parts have expired", fault.ErrBusy)
	}
	return a.Needs[0], nil
}

// Upload stores data in parts, which expire unless a further request names them. After an error, it returns those that may
// be stored.
func (c *Client) Upload(ctx context.Context, data []byte) ([]identity.UUID, error) {
	return c.upload(ctx, data, false /* of a request */)
}

func (c *Client) upload(ctx context.Context, data []byte, isOfResult bool) (parts []identity.UUID, _ error) {
	// Half of a message leaves room for the other fields. Each part names the earlier ones, so that the queue keeps
	// these during a long upload.
	for piece := range slices.Chunk(data, min(MaxPart, c.Bus.MaxPayload()/2)) {
		part := &Part{ID: identity.New(), Data: piece, Earlier: parts, IsOfResult: isOfResult}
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
