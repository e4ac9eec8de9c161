package dispatch

import (
	"testing"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestBatch_noPartOfADamagedSettingApplies(t *testing.T) {
	inWorld(t, func(w *world) {
		const limitKey = 3
		a, batch := w.join("a", "job"), identity.New()
		id := w.add(inBatch(batch))
		w.expect(0, &queue.BatchChange{ID: batch, Limit: new(1), Paused: new(true)})
		w.takes(a)
		w.damageNotes(store.NoteBatch, limitKey)
		w.takes(a, id)
	})
}
