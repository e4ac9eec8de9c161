package queue

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/tandem-actors/tandem/fault"
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/sleep"
	"github.com/tandem-actors/tandem/internal/journal"
)

// A result or arguments that are too large for the record of a run are stored beside it, in pieces. These age as the record
// does, and a full history drops them as it drops other results.

// A ContentKind says what a [Content] is to its run.
type ContentKind uint8

// The kinds of contents.
const (
	OfResult    ContentKind = iota
	OfArguments             // Only a run that has not succeeded keeps them.
)

// String returns the kind as a noun.
func (k ContentKind) String() string {
	if k == OfArguments {
		return "arguments"
	}
	return "result"
}

// A Content is the result or the arguments of a run, as JSON. The notes of nodes store it.
type Content struct {
	Run  identity.UUID `cbor:"1,keyasint"`
	Data []byte        `cbor:"2,keyasint"`
	Kind ContentKind   `cbor:"3,keyasint,omitempty"`
	// Attempt is the one that has made it, counted from 1, or zero if that is unknown.
	Attempt int `cbor:"7,keyasint,omitempty"`

	// These fields of the run count only if the store does not have it yet.
	By        string          `cbor:"4,keyasint,omitempty"`
	Batch     identity.UUID   `cbor:"5,keyasint,omitzero"`
	Ancestors journal.Lineage `cbor:"6,keyasint,omitempty"`
}

// A Piece is up to [MaxPart] bytes of a content. As a request, it asks the dispatcher to store it. The dispatcher refuses
// it as [Invalid] if the run belongs to another node, or has gone on to a later attempt.
type Piece struct {
	Content Content       `cbor:"1,keyasint"` // With the data of this piece.
	Index   int           `cbor:"2,keyasint,omitempty"`
	Node    identity.UUID `cbor:"3,keyasint,omitzero"` // That of the run.
	// Size and Sum are those of the whole content. A later attempt of a run replaces the pieces of an earlier one.
	Size int          `cbor:"4,keyasint"`
	Sum  journal.Hash `cbor:"5,keyasint"`
}

// A FetchPiece asks for a stored [Piece], which is the Data of the answer. With More instead, it is about to be stored.
type FetchPiece struct {
	Run   identity.UUID `cbor:"1,keyasint"`
	Kind  ContentKind   `cbor:"2,keyasint,omitempty"`
	Index int           `cbor:"3,keyasint,omitempty"`
}

// ID returns the id of the note that has the piece.
func (f FetchPiece) ID() (id identity.UUID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "piece %v %d %d", f.Run, f.Kind, f.Index))
	copy(id[6:], sum[:]) // The leading zeros keep runs from having this id.
	id[6] |= 0x80
	return id
}

// ID returns the id of the note that has p.
func (p *Piece) ID() identity.UUID { return FetchPiece{p.Content.Run, p.Content.Kind, p.Index}.ID() }

// Pieces divides c, which node has made. The pieces share its data.
func (c *Content) Pieces(node identity.UUID) (all []*Piece) {
	sum := sha256.Sum256(c.Data)
	for at := 0; at == 0 || at < len(c.Data); at += MaxPart {
		p := &Piece{Content: *c, Index: len(all), Node: node, Size: len(c.Data), Sum: sum}
		p.Content.Data = c.Data[at:min(at+MaxPart, len(c.Data))]
		all = append(all, p)
	}
	return all
}

// StoreContent stores c, which node has made, unless its run has gone to another node or attempt. It may be
// repeated.
func (c *Client) StoreContent(ctx context.Context, node identity.NodeID, content *Content) error {
	for _, p := range content.Pieces(node.UUID) {
		_, err := c.Ask(ctx, p)
		if IsRefused(err, Invalid) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("store the %v of run %v: %w", content.Kind, content.Run, err)
		}
	}
	return nil
}

// ErrNoContent says that the store lacks a content, or a piece of it.
var ErrNoContent = errors.New("the history does not have it")

const (
	// piecePatience is how long a reader waits for a piece that is about to be stored.
	piecePatience = time.Minute
	piecePause    = 100 * time.Millisecond
)

// ReadContent returns the content of that kind of run. It calls reserve with its size before it reads more than a piece.
// After an error other than [ErrNoContent], it is unknown whether the store has the content.
func (c *Client) ReadContent(ctx context.Context, run *journal.Run, kind ContentKind, reserve func(size int) error) ([]byte, error) {
	first, err := c.fetchPiece(ctx, FetchPiece{Run: run.ID, Kind: kind})
	if err != nil {
		return nil, err
	}
	if kind == OfResult && first.Node != run.Node.UUID { // It is that of an attempt which was declared lost.
		return nil, ErrNoContent
	}
	if err := reserve(first.Size); err != nil {
		return nil, err
	}
	data := first.Content.Data
	for i := 1; len(data) < first.Size; i++ {
		p, err := c.fetchPiece(ctx, FetchPiece{run.ID, kind, i})
		if err != nil {
			return nil, err
		}
		data = append(data, p.Content.Data...)
	}
	if sha256.Sum256(data) != first.Sum {
		return nil, ErrNoContent
	}
	return data, nil
}

func (c *Client) fetchPiece(ctx context.Context, f FetchPiece) (*Piece, error) {
	for range piecePatience / piecePause {
		a, err := c.Ask(ctx, f)
		switch {
		case IsRefused(err, Unknown), errors.Is(err, ErrNoQueue):
			return nil, ErrNoContent
		case err != nil:
			return nil, err
		case !a.More:
			p := new(Piece)
			if Unmarshal(a.Data, p) != nil {
				return nil, ErrNoContent
			}
			return p, nil
		}
		if err := sleep.For(ctx, piecePause); err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w: the servers have yet to store the %v of run %v; try again later", fault.ErrBusy, f.Kind, f.Run)
}
