package dispatch

import (
	"strings"
	"testing"
	"time"

	"github.com/tandem-actors/tandem/identity"
	"github.com/tandem-actors/tandem/internal/job/queue"
	"github.com/tandem-actors/tandem/internal/protocol/spread"
)

func TestUnique_Q17RefusesAnotherFunction(t *testing.T) {
	inWorld(t, func(w *world) {
		a, holder := w.join("a", "job"), w.add(unique, calling("job"))
		ofOtherPool := func(a *queue.Add) { a.Record.Run.Actor.Name = "other" }
		refusesOthers := func() {
			w.Helper()
			w.expect(queue.UniqueHeld, start(unique, calling("job"), ofOtherPool, checked))
			if why := w.expect(queue.UniqueHeld, start(unique, calling("erase"), checked)).Why; !strings.Contains(why, holder.String()) {
				w.Errorf("the refusal does not name the holder: %s", why)
			}
			if got := w.add(unique, calling("job"+spread.ProgramSuffix)); got != holder {
				w.Errorf("the program of the same name gets %v, want %v", got, holder)
			}
		}
		refusesOthers()
		run := w.begins(a, holder)
		w.newTerm()
		refusesOthers()
		w.add(unique, calling("erase"), checked, by("bob"))
		w.ask(cancels(run.ID))
		w.follows(w.add(unique, calling("erase"), checked), holder)
	})
}

func TestUnique_Q17RefusesAnotherKeyOfAnEntity(t *testing.T) {
	inWorld(t, func(w *world) {
		holder := w.add(unique, forCart("a"), checked)
		w.expect(queue.UniqueHeld, start(unique, forCart("b")))
		if got := w.add(unique, forCart("a")); got != holder {
			w.Errorf("the same key gets %v, want %v", got, holder)
		}
	})
}

func TestUnique_Q17FirstSaysThatAnEndpointIsMissing(t *testing.T) {
	inWorld(t, func(w *world) {
		w.declare(queue.Pool{Node: "a", Endpoints: []string{"job"}})
		w.add(unique, calling("job"))
		w.expect(queue.NoEndpoint, start(unique, calling("run")))
	})
}

func TestUnique_Q17NamesNoHolderToAJob(t *testing.T) {
	inWorld(t, func(w *world) {
		parent, holder := w.add(), w.add(unique, calling("job"))
		if why := w.expect(queue.UniqueHeld, start(unique, calling("erase"), checked, under(parent))).Why; strings.Contains(why, holder.String()) {
			w.Errorf("the refusal names the holder: %s", why)
		}
	})
}

func TestSchedule_S11KeepsItsTickWhileAnotherFunctionHasItsText(t *testing.T) {
	inWorld(t, func(w *world) {
		w.expect(0, putsSchedule("s", "", unique, calling("job")))
		holder := w.add(unique, calling("erase"), checked)
		w.expect(queue.UniqueHeld, onSchedule(queue.RunSchedule))
		w.pass(time.Hour)
		if s := w.schedule(); s.LastRun != (identity.UUID{}) || s.Skipped != 0 || !strings.Contains(s.Reason, holder.String()) {
			w.Errorf("the schedule is %+v, want it to wait for %v", s, holder)
		}
		w.ask(cancels(holder))
		w.pass(time.Minute)
		if s := w.schedule(); s.LastRun == (identity.UUID{}) || s.LastRun == holder || s.Reason != "" {
			w.Errorf("the schedule is %+v, want a run of its own", s)
		}
	})
}
