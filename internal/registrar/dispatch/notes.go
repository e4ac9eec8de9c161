package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/base/spread"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of notes.
const (
	// Limit (runs): Batches that are paused or limited: {}. Status 429.
	maxSettings = 16 << 10
	keepSetting = time.Hour       // How long the setting of a batch outlasts its last run.
	keepLoose   = 2 * time.Minute // How long a part waits for its run, or for the next part.
	maxLoose    = 1024            // How many parts may.
)

// notes has the notes of the store that are not released.
type notes struct {
	names    map[string]nameNote
	batches  map[order.BatchKey]*batchNote
	loose    map[identity.UUID]time.Time // The parts that no run names, and since when.
	progress []*store.Note               // Of the silence. There are several only after stores were merged.
}

type batchNote struct {
	note *store.Note
	used time.Time // When its batch last had runs.
}

// A batchData is the data of a note of a batch.
type batchData struct {
	ID     identity.UUID `cbor:"1,keyasint"`
	Owner  string        `cbor:"2,keyasint"`
	Limit  *int          `cbor:"3,keyasint,omitempty"`
	Paused bool          `cbor:"4,keyasint,omitempty"`
}

func newNotes() notes {
	return notes{names: make(map[string]nameNote), batches: make(map[order.BatchKey]*batchNote), loose: make(map[identity.UUID]time.Time)}
}

// adoptNote adds a note of the store.
func (s *queueState) adoptNote(e *store.Entry) {
	if e.Released {
		return
	}
	switch n := e.Note; n.Kind {
	case store.NotePart:
		s.notes.loose[n.ID] = s.round.now
	case store.NoteProgress:
		s.adoptProgress(n)
	case store.NoteOriginal:
		s.adoptOriginal(n)
	case store.NoteMark:
		s.adoptMark(n)
	case store.NoteSchedule:
		s.adoptSchedule(n)
	case store.NotePool:
		s.adoptName(n)
	case store.NoteBatch:
		s.adoptBatch(n)
	default: // The other kinds are read when a request needs them.
	}
}

// adoptBatch applies the stored pause and limit of a batch to the order. It ignores a damaged note.
func (s *queueState) adoptBatch(n *store.Note) {
	var b batchData
	if queue.Unmarshal(n.Data, &b) != nil {
		return
	}
	key := order.BatchKey{ID: b.ID, Owner: b.Owner}
	s.notes.batches[key] = &batchNote{n, s.round.now}
	s.order.Set(key, order.Setting{Limit: b.Limit, Paused: b.Paused})
}

// writeNote writes the next revision of old, or a new note if that is nil. It returns what it has written.
func (rd *round) writeNote(old *store.Note, kind store.NoteKind, data []byte) *store.Note {
	n := &store.Note{ID: identity.New(), Kind: kind, Data: data, Changed: rd.now}
	if old != nil {
		n.ID, n.Revision = old.ID, old.Revision+1
	}
	rd.write(&store.Entry{Note: n})
	return n
}

// releaseNote releases a note.
func (rd *round) releaseNote(n *store.Note) {
	rd.write(&store.Entry{Note: &store.Note{ID: n.ID, Kind: n.Kind, Revision: n.Revision}, Released: true})
}

// changeBatch changes the setting of a batch, and describes the batch.
func (s *queueState) changeBatch(c *queue.BatchChange) queue.Answer {
	find := func() []order.Batch {
		return slices.DeleteFunc(s.order.Batches(c.ID), func(b order.Batch) bool { return c.Owner != "" && b.Key.Owner != spread.OwnerOf(c.Owner) })
	}
	found := find()
	switch {
	case c.Limit != nil && *c.Limit < 0:
		return refusal(queue.Invalid, "the limit of a batch cannot be negative, and this one is %d", *c.Limit)
	case len(found) == 0:
		return refusal(queue.Unknown, "no queued run of batch %v waits or runs", c.ID)
	case c.Limit == nil && c.Paused == nil:
		return describeBatch(found)
	case len(s.notes.batches) >= maxSettings && s.notes.batches[found[0].Key] == nil:
		return refusal(queue.Full, "%d batches have been paused or limited within an hour, which is the most; try again later", maxSettings)
	}
	for _, b := range found {
		s.setBatch(&b, c)
	}
	return describeBatch(find())
}

// describeBatch sums up the parts of a batch. It has one for each owner who has added runs to it.
func describeBatch(found []order.Batch) queue.Answer {
	var sum queue.Batch
	for _, b := range found {
		sum.Limit, sum.Paused = max(sum.Limit, b.Limit), sum.Paused || b.Setting.Paused
		sum.Waiting += b.Waiting
		sum.Held += b.Held
		sum.Running += b.Working
	}
	return queue.Answer{Batch: &sum}
}

// setBatch applies c to b.
func (s *queueState) setBatch(b *order.Batch, c *queue.BatchChange) {
	data := batchData{b.Key.ID, b.Key.Owner, b.Setting.Limit, b.Setting.Paused}
	if c.Limit != nil {
		data.Limit = c.Limit
	}
	if c.Paused != nil {
		data.Paused = *c.Paused
	}
	var old *store.Note
	if n := s.notes.batches[b.Key]; n != nil {
		old = n.note
	}
	s.adoptBatch(s.round.writeNote(old, store.NoteBatch, queue.Marshal(data)))
}

// setSize stores the size of a batch.
func (s *queueState) setSize(size *queue.Size) {
	s.round.writeAging(queue.SizeID(size.Batch, size.Owner), size.Owner, queue.Marshal(size))
}

// writeAging writes a note that ages, and whose id the round has read. Its revision comes from the clock, so that it also
// wins in a store that still has a note which has expired here.
func (rd *round) writeAging(id identity.UUID, owner string, data []byte) {
	// The version of a note is twice its revision, and has 32 bits. Whole seconds would overflow that in 2038.
	const secondsPerRevision = 4
	n := &store.Note{ID: id, Kind: store.NoteSize, Owner: owner, Data: data, Revision: uint32(rd.now.Unix() / secondsPerRevision)}
	if old := rd.entries[id]; old != nil && old.Note != nil {
		n.Revision = max(n.Revision, old.Note.Revision+1)
	}
	rd.write(&store.Entry{Note: n})
}

// upload stores a part of a request.
func (s *queueState) upload(p *queue.Part) queue.Answer {
	room, _ := s.cfg.Room()
	switch {
	case s.round.entries[p.ID] != nil: // It is a repeat.
		return queue.Answer{}
	case p.ID == identity.UUID{} || len(p.Data) > queue.MaxPart:
		return refusal(queue.Invalid, "a part needs an id, and may have %d bytes", queue.MaxPart)
	case len(s.notes.loose) >= maxLoose || s.bytes()+int64(len(s.notes.loose)*queue.MaxPart) > room:
		return refusal(queue.Full, "the queue has no room for a large request now; wait, or raise --history-size of the registrars")
	}
	s.round.write(&store.Entry{Note: &store.Note{ID: p.ID, Kind: store.NotePart, Data: p.Data}})
	s.notes.loose[p.ID] = s.round.now
	for _, id := range p.Earlier {
		if _, isLoose := s.notes.loose[id]; isLoose {
			s.notes.loose[id] = s.round.now
		}
	}
	return queue.Answer{}
}

func isPart(e *store.Entry) bool { return e.Note != nil && e.Note.Kind == store.NotePart }

// fetch returns a part of a request.
func (s *queueState) fetch(id identity.UUID) queue.Answer {
	if e := s.round.entries[id]; e != nil && isPart(e) && !e.Released {
		return queue.Answer{Data: e.Note.Data}
	}
	return refusal(queue.Unknown, "the store has lost a part of the request")
}

// releaseParts removes the parts of a request.
func (s *queueState) releaseParts(ids []identity.UUID) {
	for _, id := range ids {
		s.round.releaseNote(&store.Note{ID: id, Kind: store.NotePart})
	}
}

// releaseLoose removes those of the parts that no run names.
func (s *queueState) releaseLoose(ids ...identity.UUID) {
	for _, id := range ids {
		if _, isLoose := s.notes.loose[id]; isLoose {
			s.round.releaseNote(&store.Note{ID: id, Kind: store.NotePart})
			delete(s.notes.loose, id)
		}
	}
}

// expireNotes releases the notes that nothing needs any more.
func (s *queueState) expireNotes() {
	for id, since := range s.notes.loose {
		if s.round.now.Sub(since) > keepLoose {
			s.releaseLoose(id)
		}
	}
	for key, n := range s.notes.batches {
		if s.order.HasBatch(key.ID) {
			n.used = s.round.now
		} else if s.round.now.Sub(n.used) > keepSetting {
			s.round.releaseNote(n.note)
			s.order.Set(key, order.Setting{})
			delete(s.notes.batches, key)
		}
	}
	s.expireNames()
}
