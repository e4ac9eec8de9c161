package dispatch

import (
	"strings"
	"testing"

	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
)

func TestRoom_Q1IsNotTakenByRetriesThatMayNeverCome(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		w.room = 200 * entryCost
		for range 150 {
			w.add(withPlan(queue.Plan{Retries: new(25)}))
		}
	})
}

func TestRoom_Q1IsTakenByWhatStepsNeed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		needed := store.NeededBytes{store.AccountOf("alice"): w.room - w.room/16}
		w.cfg.Needed = func() store.NeededBytes { return needed }
		if a := w.expect(queue.Full, start()); !strings.Contains(a.Why, "wait for earlier results") {
			w.Errorf("the refusal says %q", a.Why)
		}
		w.add(by("bob"))
		needed = nil
		w.add()
	})
}

func TestMemory_Q1GrowsWithTheRoomUpToTheLimitOfTheProcess(t *testing.T) {
	inWorld(t, func(w *world) {
		w.join("a", "job")
		w.room, w.cfg.MemoryLimit = store.QueueShare(store.DefaultSize), 0
		w.queueState.waits.dependents = 500_000
		w.add()
		w.cfg.MemoryLimit = 256 << 20
		w.expect(queue.Full, start())
	})
}
