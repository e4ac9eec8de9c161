package dispatch

import (
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/journal"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

// damageNotes gives one field of the stored notes of a kind the wrong type, and begins a new term. The decoder reports
// that, but still fills in the other fields.
func (w *world) damageNotes(kind store.NoteKind, key int) {
	for _, e := range w.entries {
		if e.Note != nil && e.Note.Kind == kind {
			var fields map[int]any
			w.check(queue.Unmarshal(e.Note.Data, &fields))
			fields[key] = 0.5
			e.Note.Data = queue.Marshal(fields)
		}
	}
	w.newTerm()
}

func TestNote_aDamagedCancelStopsNoOtherOwner(t *testing.T) {
	inWorld(t, func(w *world) {
		const cancelKey = 1
		oldCall := store.FirstID(time.Now().Add(-time.Second))
		w.ask(cancelsAll(identity.UUID{}, "bob"))
		w.damageNotes(store.NoteCancelMarker, cancelKey)
		w.add(under(oldCall))
	})
}

func TestNote_aPoolWithDamagedRightsIsNotOpenToAll(t *testing.T) {
	inWorld(t, func(w *world) {
		const allowKey = 4
		w.cfg.QueueFor = nil
		w.declare(queue.Pool{Endpoints: []string{"job"}, Allow: []string{"bob"}})
		w.damageNotes(store.NotePool, allowKey)
		w.expect(queue.Unknown, start())
	})
}

func TestNote_aRunWithADamagedRetryRequestIsNotRetried(t *testing.T) {
	inWorld(t, func(w *world) {
		const waitingKey = 2
		run := w.begins(w.join("a", "job"), w.add(retries(1, 0)))
		w.damageNotes(store.NoteRetryTemplate, waitingKey)
		w.ask(w.ends(run, journal.RunFailed))
		w.is(journal.RunFailed, run.ID)
	})
}
