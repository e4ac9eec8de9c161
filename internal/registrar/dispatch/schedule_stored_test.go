package dispatch

import (
	"context"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/registrar/history/store"
	"github.com/tandem-actors/tandem/internal/runproto/cron"
)

// storesSchedule puts an hourly schedule of alice into the store, where the next term finds it.
func (w *world) storesSchedule(name string, changes ...func(*scheduleData)) *store.Entry {
	d := scheduleData{Schedule: *putsSchedule(name, cron.Skip).Put, Past: cron.Past{}.Start(time.Now())}
	d.Timing = withDefaults(d.Timing)
	for _, change := range changes {
		change(&d)
	}
	e := &store.Entry{Note: &store.Note{ID: identity.New(), Kind: store.NoteSchedule, Data: queue.Marshal(d), Changed: time.Now()}}
	w.put(e)
	return e
}

// declaredBy makes a stored schedule one that the code of owner has declared.
func declaredBy(owner string) func(*scheduleData) {
	return func(d *scheduleData) {
		d.Owner, d.Declared = owner, true
		by(owner)(&d.Template)
	}
}

func TestSchedule_aDamagedPauseLetsNoRunBegin(t *testing.T) {
	inWorld(t, func(w *world) {
		const pausedKey = 34
		w.expect(0, putsSchedule("s", ""))
		w.expect(0, onSchedule(queue.PauseSchedule))
		w.damageNotes(store.NoteSchedule, pausedKey)
		w.pass(time.Hour)
		w.hasTicks()
	})
}

// A twoNotesTerm loads two notes in a fixed order.
type twoNotesTerm struct {
	LeaderTerm
	first, second *store.Entry
}

func (t twoNotesTerm) Open(_ context.Context, yield func(*store.Entry)) error {
	yield(t.first)
	yield(t.second)
	return nil
}

func TestSchedule_ofMergedStoresIsTheNewerOne(t *testing.T) {
	t.Parallel()
	for name, isNewerFirst := range map[string]bool{"newer first": true, "older first": false} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				older := w.storesSchedule("s")
				time.Sleep(time.Second)
				newer := w.storesSchedule("s", func(d *scheduleData) { d.Cron = "@daily" })
				term := twoNotesTerm{&w.memoryStore, older, newer}
				if isNewerFirst {
					term.first, term.second = newer, older
				}
				w.queueState = newQueueState(&w.cfg, term)
				w.check(w.queueState.load(w.Context()))
				w.hasSchedules(1, "@daily")
				w.expect(0, onSchedule(queue.RemoveSchedule))
				w.newTerm()
				w.hasCron("") // The older one does not come back.
			})
		})
	}
}

func TestSchedule_thatRelease050HasStoredForSeveralOwnersIsNotGuessed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.storesSchedule("farm/job", declaredBy("alice"))
		w.storesSchedule("farm/job", declaredBy("bob"))
		w.newTerm()
		pause := onSchedule(queue.PauseSchedule)
		pause.Key = queue.ScheduleKey{Owner: queue.AppOwner("farm"), Name: "farm/job"}
		w.expect(queue.Unknown, pause)
	})
}

func TestSchedule_S8PassesItsPauseToTheTwinThatRelease050HasAdded(t *testing.T) {
	inWorld(t, func(w *world) {
		a, lastRun := w.join("a", "job"), identity.New()
		w.storesSchedule("s", declaredBy(queue.AppOwner("farm")), func(d *scheduleData) { d.Paused = "paused by ann" })
		w.storesSchedule("s", declaredBy("alice"), func(d *scheduleData) { d.LastRun = lastRun })
		w.newTerm()
		w.declaresFor(a, "alice", cron.Skip)
		for range 2 {
			if s := w.onlyScheduleOf("alice"); !s.Paused || s.LastRun != lastRun {
				w.Fatalf("the schedule is %+v, want it paused, with the last run %v", s, lastRun)
			}
			w.newTerm()
		}
	})
}
