package dispatch

import (
	"context"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/job/runs"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// This file turns parts, which no limit removes, into the pieces of a content (Q37). The request of a failed run becomes its
// arguments, and loses its variables and its input on the way.

// roundConverted is how many parts and runs one round reads for conversions.
const roundConverted = roundWritten / queue.MaxPart

// A conversion has parts that are to become a content. It is stored as a note until that is done. Exactly one of its two
// sources is set.
type conversion struct {
	Result  *partsOfRun `cbor:"1,keyasint,omitempty"` // A large result that was stored as parts, for a step.
	Request *partsOfRun `cbor:"3,keyasint,omitempty"`

	IsPrivate bool `cbor:"4,keyasint,omitempty"` // The arguments in Request stay out of the history.

	note   *store.Note
	run    *journal.Run // Nil until it is read.
	read   int          // How many of the parts are in data.
	data   []byte
	pieces []*queue.Piece // Those that are left to write, once all parts are read.
}

// partsOfRun names the parts of a request or a result.
type partsOfRun struct {
	Run   identity.UUID   `cbor:"1,keyasint"`
	Node  identity.UUID   `cbor:"2,keyasint,omitzero"` // The one that has made a result.
	Parts []identity.UUID `cbor:"4,keyasint,omitempty"`
}

// source returns the parts of c, or nil if its note is damaged.
func (c *conversion) source() *partsOfRun {
	if c.Result != nil {
		return c.Result
	}
	return c.Request
}

// A conversionTable works through the conversions in order, a portion in each round. They are as many as the large
// requests that the queue had room for.
type conversionTable struct {
	round *round
	parts *partTable

	pending []*conversion
	count   map[identity.UUID]int // Of the pending ones, by run.
}

func newConversionTable(rd *round, parts *partTable) *conversionTable {
	return &conversionTable{round: rd, parts: parts, count: make(map[identity.UUID]int)}
}

func (ct *conversionTable) has(run identity.UUID) bool { return ct.count[run] > 0 }

func (ct *conversionTable) hasWork() bool { return len(ct.pending) > 0 }

func (ct *conversionTable) adopt(n *store.Note) {
	c := &conversion{note: n}
	if queue.Unmarshal(n.Data, c) != nil || c.source() == nil {
		c = &conversion{note: n, Request: new(partsOfRun)} // It names no run, so its turn only deletes it.
	}
	ct.pending = append(ct.pending, c)
	ct.count[c.source().Run]++
}

// attachParts keeps the parts of all conversions from expiring, once the part table has read them.
func (ct *conversionTable) attachParts() {
	for _, c := range ct.pending {
		ct.parts.attach(c.source().Parts)
	}
}

// endRequest removes the parts of the request w, whose run has ended in that state. If a retry by hand may need them, it
// first converts them.
func (ct *conversionTable) endRequest(run identity.UUID, state string, w *queue.Waiting) {
	if w.Private || state == journal.RunOK {
		ct.parts.release(w.Parts)
		return
	}
	ct.convert(run, w)
}

// convert begins the conversion of the request w of run.
func (ct *conversionTable) convert(run identity.UUID, w *queue.Waiting) {
	if len(w.Parts) > 0 {
		c := conversion{Request: &partsOfRun{Run: run, Parts: w.Parts}, IsPrivate: w.Private}
		ct.adopt(ct.round.writeNote(nil, store.NoteConversion, queue.Marshal(c)))
	}
}

// work does the portion of one round. It must precede the changes of the round, because it sees only what is committed.
func (ct *conversionTable) work(ctx context.Context) error {
	for steps := 0; ct.hasWork() && steps < roundConverted; steps++ {
		c := ct.pending[0]
		isDone, err := ct.advance(ctx, c)
		if err != nil {
			return err
		}
		if !isDone {
			continue
		}
		source := c.source()
		ct.parts.release(source.Parts)
		ct.round.deleteNote(c.note)
		if ct.count[source.Run]--; ct.count[source.Run] == 0 {
			delete(ct.count, source.Run)
		}
		ct.pending[0], ct.pending = nil, ct.pending[1:]
	}
	return nil
}

// advance reads the run of c, or reads a part, or writes a piece. It reports whether nothing is left to do.
func (ct *conversionTable) advance(ctx context.Context, c *conversion) (isDone bool, _ error) {
	source := c.source()
	if len(c.pieces) > 0 {
		ct.round.writePiece(c.pieces[0], c.run)
		c.pieces = c.pieces[1:]
		return len(c.pieces) == 0, nil
	}
	if c.run == nil {
		found, err := ct.round.store.Get(ctx, []identity.UUID{source.Run}, false /* no bodies */)
		if err != nil {
			return false, err
		}
		return !c.begin(found[0]), nil
	}
	found, err := ct.round.store.Get(ctx, source.Parts[c.read:c.read+1], true /* with bodies */)
	if err != nil {
		return false, err
	}
	if e := found[0]; e == nil || !isPart(e) || e.Released { // The store has lost it.
		return true, nil
	}
	c.data = append(c.data, found[0].Note.Data...)
	if c.read++; c.read < len(source.Parts) {
		return false, nil
	}
	content := queue.Content{Run: source.Run, Kind: queue.OfResult, Data: c.data}
	if c.Request != nil {
		content.Kind, content.Data = queue.OfArguments, runs.ArgumentsIn(c.data)
	}
	c.pieces, c.data = content.Pieces(source.Node), nil
	return len(content.Data) == 0, nil
}

// begin takes the entry e of the run of c, which may be nil, and reports whether the run needs the content.
func (c *conversion) begin(e *store.Entry) bool {
	if e == nil || e.Record == nil || len(c.source().Parts) == 0 {
		return false
	}
	c.run = &e.Record.Run
	if c.Request == nil {
		return true
	}
	// A backup is not of one moment, so a restored run may be open again, and need its parts.
	if e.IsOpen() {
		c.Request.Parts = nil
		return false
	}
	return !c.IsPrivate && runs.KeepsLargeArguments(e.Record)
}

// endAssignedRequest removes the template and the request of the assigned run of a, which has ended in that state.
func (s *queueState) endAssignedRequest(a *assignment, state string) {
	if w := s.retries.of(a.run.ID).request(); w != nil {
		s.conversions.endRequest(a.run.ID, state, w)
	} else {
		s.parts.release(a.parts)
	}
	s.retries.remove(a.run.ID)
	a.parts = nil
}

// endLeftRequests removes the templates of the runs that have ended during a change of the leader, with their requests.
func (s *queueState) endLeftRequests() {
	for id, t := range s.retries.all() {
		if s.round.isFull() {
			return
		}
		if s.assigned.has(id) {
			continue
		}
		// The conversion finds out how the run has ended.
		if w := t.request(); w != nil {
			s.conversions.convert(id, w)
		}
		s.retries.remove(id)
	}
}
