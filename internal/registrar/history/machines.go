package history

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// A MachineNote is the record of a machine in the store. Package machines reads its data.
type MachineNote struct {
	ID       identity.UUID
	Revision uint32 // It is zero if the store has none. Of two writes with one revision, only one counts.
	Data     []byte // It is nil if the store has none. A write without data removes the note.
}

// MachineNotes returns the stored record of each machine in ids, in the same order. For an id without one, the note has
// no revision and no data.
func (h *History) MachineNotes(ctx context.Context, ids []identity.UUID) (notes []MachineNote, err error) {
	for page := range slices.Chunk(ids, journal.MaxPage) {
		entries, err := h.entries.Get(ctx, page, true /* with bodies */)
		if err != nil {
			return nil, err
		}
		for i, e := range entries {
			n := MachineNote{ID: page[i]}
			if e != nil && e.Note != nil && e.Note.Kind == store.NoteMachine {
				n.Revision, n.Data = e.Note.Revision, e.Note.Data
			}
			notes = append(notes, n)
		}
	}
	return notes, nil
}

// WriteMachineNotes stores notes, the records about machines. Each gets the next revision, so that it replaces the
// stored one. A note with nil Data is deleted (released). After an error, earlier pages stay written.
func (h *History) WriteMachineNotes(ctx context.Context, notes []MachineNote) error {
	for page := range slices.Chunk(notes, journal.MaxPage) {
		var entries []*store.Entry
		for _, n := range page {
			note := &store.Note{ID: n.ID, Kind: store.NoteMachine, Revision: n.Revision + 1, Data: n.Data, Changed: time.Now()}
			entries = append(entries, &store.Entry{Note: note, Released: n.Data == nil})
		}
		if err := h.entries.Write(ctx, entries); err != nil {
			return err
		}
	}
	return nil
}

// LoseRunsOf settles the runs of a node that can no longer reach the cluster. how follows its name in a sentence.
func (h *History) LoseRunsOf(node identity.UUID, how string) error {
	h.gone.add(node, how)
	_, err := h.loseRunsOf(node, how)
	return err
}

// HasOpenRuns reports whether the store has an open run at node.
func (h *History) HasOpenRuns(ctx context.Context, node identity.UUID) (bool, error) {
	open, err := h.entries.OpenOn(ctx, node, 1)
	return len(open) > 0, err
}

// AnyAnswers pings nodes, and reports whether one of them replies in time.
func (h *History) AnyAnswers(nodes []identity.NodeID) bool {
	var hasAnswer atomic.Bool
	forEachParallel(nodes, func(n identity.NodeID) {
		if h.answers(n) {
			hasAnswer.Store(true)
		}
	})
	return hasAnswer.Load()
}
