package dispatch

import (
	"slices"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
	"github.com/tandem-actors/tandem/internal/registrar/dispatch/order"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// Limits of the settings of batches.
const (
	// Limit (runs): Batches that are paused or limited: {}. Status 429.
	maxSettings = 16 << 10
	keepSetting = time.Hour // How long the setting of a batch outlasts its last run.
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
	note       *store.Note
	lastActive time.Time // When its batch last had runs.
}

// A batchData is the data of a note of a batch.
type batchData struct {
	ID     identity.UUID `cbor:"1,keyasint"`
	Owner  string        `cbor:"2,keyasint"`
	Limit  *int          `cbor:"3,keyasint,omitempty"`
	Paused bool          `cbor:"4,keyasint,omitempty"`
}

// adopt puts the pause and the concurrency limit of a batch into effect, as stored in the record n. It keeps n for
// later changes, and starts the time after which an unused setting expires. A damaged record is ignored.
func (bt *batchTable) adopt(n *store.Note) {
	var b batchData
	if queue.Unmarshal(n.Data, &b) != nil {
		return
	}
	key := order.BatchKey{ID: b.ID, Owner: b.Owner}
	bt.settings[key] = &batchNote{n, bt.round.now}
	bt.order.Set(key, order.Setting{Limit: b.Limit, Paused: b.Paused})
}

// change pauses, resumes or limits a batch, and answers with its state. A request with neither Limit nor Paused is only
// a query. Several owners may use one batch id, and c.Owner restricts the change to one of them. When the table of
// settings is full, only batches that already have a setting can change.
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
	// found is a copy from before the change, so look again.
	return describeBatch(find())
}

// describeBatch answers with the totals of a batch. found has one element for each owner with runs in it. The batch
// counts as paused if any owner's share is, and reports the highest of their concurrency limits.
func describeBatch(found []order.Batch) queue.Answer {
	var sum queue.Batch
	for _, b := range found {
		sum.Limit, sum.Paused = max(sum.Limit, b.Limit), sum.Paused || b.Setting.Paused
		sum.Waiting += b.Waiting
		sum.Held += b.OnHold
		sum.Running += b.Working
	}
	return queue.Answer{Batch: &sum}
}

// save stores the pause and the limit of b, and puts them into effect. A field that is nil in c keeps its value. The
// new stored record (note) replaces the batch's old one, so that each batch has only one.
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

// expire removes the settings of the batches that have had no open run for keepSetting.
func (bt *batchTable) expire() {
	for key, n := range bt.settings {
		if bt.order.HasBatch(key.ID) {
			n.lastActive = bt.round.now
		} else if bt.round.now.Sub(n.lastActive) > keepSetting {
			// Delete the stored setting. The zero Setting lifts the pause and the limit in memory.
			bt.round.deleteNote(n.note)
			bt.order.Set(key, order.Setting{})
			delete(bt.settings, key)
		}
	}
}
