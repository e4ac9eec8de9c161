package dispatch

import (
	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file stores and serves the pieces of the contents that are too large for the records of their runs (Q37).

// storePiece stores a piece that a node has sent. The round must have read the piece and its run.
func (rd *round) storePiece(p *queue.Piece) queue.Answer {
	c := &p.Content
	if len(c.Data) > queue.MaxPart || len(c.Data) == 0 {
		return refusal(queue.Invalid, "a piece has from 1 to %d bytes", queue.MaxPart)
	}
	// A store that has gone back may lack the run.
	r := &journal.Run{ID: c.Run, By: c.By, Batch: c.Batch, Ancestors: c.Ancestors}
	if e := rd.runAt(c.Run); e != nil {
		r = &e.Record.Run
		isFromRequest := c.Kind == queue.OfArguments && r.Stored
		if isOfOtherAttempt(p, e) || isFromRequest {
			return refusal(queue.Invalid, "that node does not have the %v of run %v", c.Kind, c.Run)
		}
	}
	rd.writePiece(p, r)
	return queue.Answer{}
}

// isOfOtherAttempt reports whether the stored run e shows that the attempt which has made p does not count. A run without
// a node does not show that: the store may have lost its assignment, and the node's report will then replace e. Readers
// take a result only if it is from the node of that report.
func isOfOtherAttempt(p *queue.Piece, e *store.Entry) bool {
	r, attempt := &e.Record.Run, p.Content.Attempt
	switch {
	case attempt > 0 && attempt < r.Attempt:
		return true
	case e.Restored && attempt > max(r.Attempt, 1): // The backup is older than that attempt.
		return false
	}
	return r.Node.UUID != identity.UUID{} && r.Node.UUID != p.Node
}

// writePiece writes p, which belongs to the run r. It replaces a piece that the round has read.
func (rd *round) writePiece(p *queue.Piece, r *journal.Run) {
	n := &store.Note{ID: p.ID(), Kind: store.NotePiece, Expiry: store.ExpiresAsContent, Owner: r.By, Data: queue.Marshal(p)}
	n.Revision = rd.clockRevision()
	if old := rd.entries[n.ID]; old != nil && old.Note != nil {
		n.Revision = max(n.Revision, old.Note.Revision+1)
	}
	if p.Content.Kind == queue.OfResult {
		n.ResultOf = store.LineageOf(r)
	}
	rd.write(&store.Entry{Note: n})
}

// fetchPiece answers f. The round must have read the piece.
func (s *queueState) fetchPiece(f queue.FetchPiece) queue.Answer {
	// A client may hear of an end from the run's node before it is stored.
	isEnding := f.Kind == queue.OfArguments && s.retries.of(f.Run) != nil
	if isEnding || s.conversions.has(f.Run) {
		return queue.Answer{More: true}
	}
	if e := s.round.entries[f.ID()]; e != nil && e.IsNote(store.NotePiece) && len(e.Note.Data) > 0 {
		return queue.Answer{Data: e.Note.Data}
	}
	return refusal(queue.Unknown, "the history does not have the %v of run %v", f.Kind, f.Run)
}
