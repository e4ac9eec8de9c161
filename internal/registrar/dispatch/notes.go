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

// A batchTable stores the pauses, limits and sizes of batches. The order enforces the pauses and limits.
type batchTable struct {
	round *round
	order *order.Machine

	settings map[order.BatchKey]*batchNote
}

func newBatchTable(rd *round, o *order.Machine) *batchTable {
	return &batchTable{round: rd, order: o, settings: make(map[order.BatchKey]*batchNote)}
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

// adoptNote adds a note of the store.
func (s *queueState) adoptNote(e *store.Entry) {
	if e.Released {
		return
	}
	switch n := e.Note; n.Kind {
	case store.NotePart:
		s.parts.adopt(n)
	case store.NoteProgress:
		s.losses.adopt(n)
	case store.NoteOriginal:
		s.retries.adopt(n)
	case store.NoteMark:
		s.markers.adopt(n)
	case store.NoteSchedule:
		s.schedules.adopt(n)
	case store.NotePool:
		s.pools.adopt(n)
	case store.NoteBatch:
		s.batches.adopt(n)
	default: // The other kinds are read when a request needs them.
	}
}

// adopt applies the stored pause and limit of a batch to the order. It ignores a damaged note.
func (bt *batchTable) adopt(n *store.Note) {
	var b batchData
	if queue.Unmarshal(n.Data, &b) != nil {
		return
	}
	key := order.BatchKey{ID: b.ID, Owner: b.Owner}
	bt.settings[key] = &batchNote{n, bt.round.now}
	bt.order.Set(key, order.Setting{Limit: b.Limit, Paused: b.Paused})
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

// change changes the setting of a batch, and describes the batch.
func (bt *batchTable) change(c *queue.BatchChange) queue.Answer {
	find := func() []order.Batch {
		return slices.DeleteFunc(bt.order.Batches(c.ID), func(b order.Batch) bool { return c.Owner != "" && b.Key.Owner != spread.OwnerOf(c.Owner) })
	}
	found := find()
	switch {
	case c.Limit != nil && *c.Limit < 0:
		return refusal(queue.Invalid, "the limit of a batch cannot be negative, and this one is %d", *c.Limit)
	case len(found) == 0:
		return refusal(queue.Unknown, "no queued run of batch %v waits or runs", c.ID)
	case c.Limit == nil && c.Paused == nil:
		return describeBatch(found)
	case len(bt.settings) >= maxSettings && bt.settings[found[0].Key] == nil:
		return refusal(queue.Full, "%d batches have been paused or limited within an hour, which is the most; try again later", maxSettings)
	}
	for _, b := range found {
		bt.save(&b, c)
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

// save applies c to b.
func (bt *batchTable) save(b *order.Batch, c *queue.BatchChange) {
	data := batchData{b.Key.ID, b.Key.Owner, b.Setting.Limit, b.Setting.Paused}
	if c.Limit != nil {
		data.Limit = c.Limit
	}
	if c.Paused != nil {
		data.Paused = *c.Paused
	}
	var old *store.Note
	if n := bt.settings[b.Key]; n != nil {
		old = n.note
	}
	bt.adopt(bt.round.writeNote(old, store.NoteBatch, queue.Marshal(data)))
}

// setSize stores the size of a batch.
func (bt *batchTable) setSize(size *queue.Size) {
	bt.round.writeAging(queue.SizeID(size.Batch, size.Owner), size.Owner, queue.Marshal(size))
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

// A partTable stores the parts of large requests. A client uploads them before it adds their run. Until then they are
// loose, and expire if the run never comes.
type partTable struct {
	round *round

	loose map[identity.UUID]time.Time // The parts that no run names, and since when.
}

func newPartTable(rd *round) *partTable {
	return &partTable{round: rd, loose: make(map[identity.UUID]time.Time)}
}

// adopt takes a stored part for loose, until a run turns out to name it.
func (pt *partTable) adopt(n *store.Note) { pt.loose[n.ID] = pt.round.now }

// attach records that a run names the parts, so that they no longer expire.
func (pt *partTable) attach(ids []identity.UUID) {
	for _, id := range ids {
		delete(pt.loose, id)
	}
}

// areLoose reports whether all of the parts have been uploaded, and still wait for their run.
func (pt *partTable) areLoose(ids []identity.UUID) bool {
	return !slices.ContainsFunc(ids, func(id identity.UUID) bool { return pt.loose[id].IsZero() })
}

// upload stores a part of a request. free is how many bytes the queue has left.
func (pt *partTable) upload(p *queue.Part, free int64) queue.Answer {
	switch {
	case pt.round.entries[p.ID] != nil: // It is a repeat.
		return queue.Answer{}
	case p.ID == identity.UUID{} || len(p.Data) > queue.MaxPart:
		return refusal(queue.Invalid, "a part needs an id, and may have %d bytes", queue.MaxPart)
	case len(pt.loose) >= maxLoose || int64(len(pt.loose)*queue.MaxPart) > free:
		return refusal(queue.Full, "the queue has no room for a large request now; wait, or raise --history-size of the registrars")
	}
	pt.round.write(&store.Entry{Note: &store.Note{ID: p.ID, Kind: store.NotePart, Data: p.Data}})
	pt.loose[p.ID] = pt.round.now
	for _, id := range p.Earlier {
		if _, isLoose := pt.loose[id]; isLoose {
			pt.loose[id] = pt.round.now
		}
	}
	return queue.Answer{}
}

func isPart(e *store.Entry) bool { return e.Note != nil && e.Note.Kind == store.NotePart }

// fetch returns a part of a request.
func (pt *partTable) fetch(id identity.UUID) queue.Answer {
	if e := pt.round.entries[id]; e != nil && isPart(e) && !e.Released {
		return queue.Answer{Data: e.Note.Data}
	}
	return refusal(queue.Unknown, "the store has lost a part of the request")
}

// release removes the parts of a request.
func (pt *partTable) release(ids []identity.UUID) {
	for _, id := range ids {
		pt.round.releaseNote(&store.Note{ID: id, Kind: store.NotePart})
	}
}

// releaseLoose removes those of the parts that no run names.
func (pt *partTable) releaseLoose(ids ...identity.UUID) {
	for _, id := range ids {
		if _, isLoose := pt.loose[id]; isLoose {
			pt.round.releaseNote(&store.Note{ID: id, Kind: store.NotePart})
			delete(pt.loose, id)
		}
	}
}

// expire removes the parts whose run has not come in time.
func (pt *partTable) expire() {
	for id, since := range pt.loose {
		if pt.round.now.Sub(since) > keepLoose {
			pt.releaseLoose(id)
		}
	}
}

// expire removes the settings of the batches that have had no open run for keepSetting.
func (bt *batchTable) expire() {
	for key, n := range bt.settings {
		if bt.order.HasBatch(key.ID) {
			n.used = bt.round.now
		} else if bt.round.now.Sub(n.used) > keepSetting {
			bt.round.releaseNote(n.note)
			bt.order.Set(key, order.Setting{})
			delete(bt.settings, key)
		}
	}
}
